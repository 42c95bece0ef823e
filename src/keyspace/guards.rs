//! The operations that the server puts before those of a client: the check and update of its session, and a condition
//! for each lease that it attaches a key to.

use crate::keyspace::session::SessionWrite;
use crate::keyspace::typed_puts;
use crate::replica::time::LeaderTimeSample;
use crate::service::replies::reply::Guards;
use crate::storage::files::record::{Op, Operation, encode_operations, encode_ops};
use crate::storage::files::reserved::{IdKey, lease_in, lease_key, session_key};
use smallvec::SmallVec;

/// Returns the keys of the leases that the operations name, each once.
fn leases(operations: &[Operation<'_>]) -> Vec<IdKey> {
    let lease = |operation: &Operation<'_>| {
        if let Operation::SetWithLife { life, .. } = operation { lease_in(*life) } else { None }
    };
    let mut keys: Vec<IdKey> = operations.iter().filter_map(lease).map(lease_key).collect();
    keys.sort_unstable();
    keys.dedup();
    keys
}

/// Returns the guards that [`encode_guarded`] adds to these operations.
pub(crate) fn guards_of(operations: &[Operation<'_>], session: Option<SessionWrite>) -> Guards {
    Guards { has_session: session.is_some(), leases: leases(operations).len() as u16 }
}

/// Appends the record of a client's operations with their guards.
///
/// Every entry that stores a leased key requires the lease to exist. Otherwise a key that is written all the time could
/// outlive its lease.
pub(crate) fn encode_guarded(
    out: &mut Vec<u8>,
    operations: &[Operation<'_>],
    session: Option<SessionWrite>,
    now: LeaderTimeSample,
    level: u32,
) -> Guards {
    let leases = leases(operations);
    let record = session.map(|session| (session, session_key(session.id), session.record(&[])));
    let mut all = SmallVec::<Operation<'_>, 4>::new();
    if let Some((session, key, value)) = &record {
        // The session comes first, so that a duplicate is reported as such even if the original has made another
        // condition false.
        all.push(Operation::Check { key, version: session.sequence });
        all.push(Operation::SetWithLife { key, value, life: session.deadline(now) });
    }
    all.extend(leases.iter().map(|key| Operation::Present { key }));
    if let Some(mut ops) = typed_puts::convert(operations.iter().copied().map(Op::from), level) {
        ops.splice(..0, all.iter().copied().map(Op::from));
        encode_ops(out, &ops);
    } else {
        all.extend_from_slice_copy(operations);
        encode_operations(out, &all);
    }
    Guards { has_session: session.is_some(), leases: leases.len() as u16 }
}
