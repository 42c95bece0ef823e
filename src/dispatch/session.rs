//! Opening and querying a [session](crate::keyspace::session). Its writes take the usual paths.

use crate::dispatch::blocking::{Blocking, Expected, Failure};
use crate::keyspace::session::SessionWrite;
use crate::replica::outcome::Cause;
use crate::service::fault::{Fault, FaultKind};
use crate::service::limits::NEW_SESSIONS_BELOW;
use crate::storage::files::reserved::session_key;

/// Opens a session, and returns its id and version. A lasting shortage is an error rather than BUSY, so that the client
/// stops waiting and writes without a session: that write may be the delete that ends the shortage.
pub(crate) fn open(request: &mut Blocking<'_>, ttl_seconds: u16) -> Result<(u64, u64), Failure> {
    loop {
        let ((), permissions) =
            request.check(|request, permissions| request.may_create(permissions, NEW_SESSIONS_BELOW, Fault::failed))?;
        let id = SessionWrite::new_id(ttl_seconds, rand::random());
        match request.put(&session_key(id), Expected::Version(0), &[0; 8], SessionWrite::ttl_ms(id), permissions) {
            Ok(Some(version)) => return Ok((id, version)),
            Ok(None) => {}
            Err(Failure::Fault(Fault {
                kind: FaultKind::Busy(Cause::Disk | Cause::Index | Cause::Majority),
                text,
            })) => {
                return Err(Fault::failed(text).into());
            }
            Err(failure) => return Err(failure),
        }
    }
}

/// Returns the version and the value of a session, linearizably.
pub(crate) fn query(request: &mut Blocking<'_>, id: u64) -> Result<(u64, Vec<u8>), Failure> {
    let (session, _) = request.read(|request, _| request.get(&session_key(id))?.ok_or(Fault::repeated(0)))?;
    Ok(session)
}
