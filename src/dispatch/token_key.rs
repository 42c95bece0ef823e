//! The key that encrypts the tokens of the etcd API: a setting that the leader creates for the first login.

use crate::dispatch::blocking::{Blocking, Failure};
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::TOKEN_KEY;

/// Stores `key`, unless the cluster has one.
pub(crate) fn create(request: &mut Blocking<'_>, key: &[u8]) -> Result<(), Failure> {
    let ((), permissions) = request.check(|_, _| Ok(()))?;
    request.commit(&[Operation::CompareAndSet { key: TOKEN_KEY, expected: 0, value: key }], permissions)?;
    Ok(())
}
