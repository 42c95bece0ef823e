//! The requests of archivers.

use crate::dispatch::blocking::{Blocking, Failure};
use crate::replica::permissions::Permissions;
use crate::service::cluster::archivers::{self, ArchiveCopy, ArchivePosition};
use crate::service::cluster::clock::unix_ms;
use crate::service::fault::Fault;
use crate::service::limits::ARCHIVES_MAX;
use crate::service::users::identity::DEFAULT;
use crate::storage::files::record::Operation;
use crate::storage::files::reserved::ARCHIVE_COPY;
use apexkv_client::user::Need;

/// Confirms that this node leads, and that the client may back up. Returns the id of the cluster.
pub(crate) fn confirm(request: &mut Blocking<'_>) -> Result<(u128, Permissions), Failure> {
    request.read(|request, permissions| {
        if !permissions.may_back_up() {
            return Err(request.principal.denial());
        }
        Ok(request.node.backups.maker.get().ok_or(Fault::NO_LEADER)?.cluster())
    })
}

/// Stores the position of one of the client's archives. Without a time, it keeps the one that it has.
pub(crate) fn report(request: &mut Blocking<'_>, mut position: ArchivePosition) -> Result<(), Failure> {
    let (cluster, permissions) = confirm(request)?;
    if position.cluster != cluster {
        return Err(Fault::failed("the archive belongs to another cluster").into());
    }
    let own = request.principal.identity.name().unwrap_or(DEFAULT);
    let all = archivers::list(&request.attached.values.store, cluster);
    let stored = all.iter().find(|(user, stored)| user == own && stored.id == position.id);
    if stored.is_none() && all.len() >= ARCHIVES_MAX {
        let text = format!("{ARCHIVES_MAX} archives are registered; run `apexkv-client backup --forget` as an admin");
        return Err(Fault::failed(text).into());
    }
    if position.unix_ms == 0 {
        position.unix_ms = stored.map_or_else(unix_ms, |(_, stored)| stored.unix_ms);
    }
    let key = archivers::key_of(position.id, own);
    request.commit(&[Operation::Set { key: &key, value: &position.encode() }], permissions)?;
    archivers::publish(&request.attached.values.store, cluster, &request.node.shared.surroundings);
    Ok(())
}

/// Stores the time of the newest state in the copy of an archive.
pub(crate) fn report_copy(request: &mut Blocking<'_>, copied_cluster: u128, unix_ms: u64) -> Result<(), Failure> {
    let (cluster, permissions) = confirm(request)?;
    if copied_cluster != cluster {
        return Err(
            Fault::failed("the file belongs to another cluster; check that the archiver follows this one").into()
        );
    }
    let user = request.principal.identity.name().unwrap_or(DEFAULT).to_owned();
    let value = ArchiveCopy { cluster, unix_ms, user }.encode();
    request.commit(&[Operation::Set { key: ARCHIVE_COPY, value: &value }], permissions)?;
    Ok(())
}

/// Removes the records of the client's archives and copy, or all records if it is an admin. Returns their users.
pub(crate) fn forget(request: &mut Blocking<'_>) -> Result<Vec<String>, Failure> {
    let (cluster, permissions) = confirm(request)?;
    let own = request.principal.identity.name().unwrap_or(DEFAULT);
    let mut users = Vec::new();
    for (user, position) in archivers::list(&request.attached.values.store, cluster) {
        if user == own || permissions.include(Need::Admin) {
            let key = archivers::key_of(position.id, &user);
            request.commit(&[Operation::Remove { key: &key }], permissions.clone())?;
            users.push(user);
        }
    }
    let copy = archivers::copy(&request.attached.values.store, cluster);
    if let Some(ArchiveCopy { user, .. }) = copy.filter(|copy| copy.user == own || permissions.include(Need::Admin)) {
        request.commit(&[Operation::Remove { key: ARCHIVE_COPY }], permissions)?;
        if !users.contains(&user) {
            users.push(user);
        }
    }
    Ok(users)
}
