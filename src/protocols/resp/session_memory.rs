//! The grant for a command that this node answers itself.

use crate::keyspace::args::Args;
use crate::runtime::grants::step::{self, FREE_STEP_BYTES};
use crate::runtime::memory::Claim;
use crate::service::fault::Fault;
use crate::service::limits::{Limits, READ_STEP_BYTES};

/// Waits until the current step may run the command `name`. A short command such as MULTI or SELECT is never refused,
/// which would change the meaning of the commands after it.
pub(super) fn cover(name: &str, args: &Args<'_>, limits: &Limits) -> Result<(), Fault> {
    let is_long_report = match name {
        "command" | "slowlog" => true,
        "client" => args.is(1, "LIST"),
        "apexkv" => args.is(1, "LEASED") || args.is(1, "USAGE"),
        _ => false,
    };
    let report_bytes = if is_long_report { READ_STEP_BYTES } else { 0 };
    let bytes = report_bytes + 2 * args.working_memory();
    if bytes > FREE_STEP_BYTES {
        step::cover(Claim::Request, bytes, limits.longer_timeout())?;
    }
    Ok(())
}
