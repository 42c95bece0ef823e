//! Sends invalidations, to the connection that has read the keys or to the one that it has named.

use crate::protocols::resp::encode;
use crate::protocols::resp::node::ClientRecord;
use crate::service::replies::reply::Reply;
use crate::service::tracking::{CacheOwner, INVALIDATIONS_CHANNEL, KeyName};
use crate::service::users::access::Access;
use apexkv_client::user::Need;
use std::sync::{Arc, Weak};

pub(super) struct InvalidationRecipient {
    own: Arc<ClientRecord>,
    /// The other connection, with its id. This does not keep its socket open.
    redirect: Option<(u64, Weak<ClientRecord>)>,
}

impl InvalidationRecipient {
    pub(super) fn new(own: Arc<ClientRecord>, redirect: Option<&Arc<ClientRecord>>) -> InvalidationRecipient {
        for client in redirect.into_iter().chain([&own]) {
            client.session.replies.expect_messages();
        }
        InvalidationRecipient {
            own,
            redirect: redirect.map(|other| (other.session.replies.id(), Arc::downgrade(other))),
        }
    }

    pub(super) fn redirect_id(&self) -> Option<u64> {
        self.redirect.as_ref().map(|(id, _)| *id)
    }

    /// Returns the connection that gets the invalidations, unless it has ended.
    pub(super) fn target(&self) -> Option<Arc<ClientRecord>> {
        match &self.redirect {
            Some((_, other)) => other.upgrade(),
            None => Some(Arc::clone(&self.own)),
        }
    }
}

/// Whether `client` may read keys that the `owner` of a cache may read.
fn may_read(client: &ClientRecord, owner: &Access, keys: &[KeyName]) -> bool {
    let access = client.session.caller.access();
    let permissions = owner.confinement().map_or(&*access, |database| access.in_database(database));
    keys.iter().all(|key| permissions.include(Need::Read(key)))
}

/// Returns whether the client is still open.
fn push(client: &ClientRecord, version: u64, parts: Vec<Reply<'_>>) -> bool {
    client.session.replies.push_urgent_message(encode::format(version).to_bytes(&Reply::Push(parts)))
}

/// Returns false if the client is known to be closed. In RESP2, only a subscriber can be sent anything.
fn send(client: &ClientRecord, keys: Reply<'_>) -> bool {
    // While this is locked, the client gets no reply to a command that changes it.
    let details = client.details.lock();
    if details.version == 3 {
        push(client, 3, vec![Reply::bytes("invalidate"), keys])
    } else if details.is_subscriber() {
        push(client, 2, vec![Reply::bytes("message"), Reply::bytes(INVALIDATIONS_CHANNEL), keys])
    } else {
        true
    }
}

impl CacheOwner for InvalidationRecipient {
    fn access(&self) -> Access {
        self.own.session.caller.access()
    }

    fn invalidate(&self, keys: Option<&[KeyName]>) {
        // The other connection may have another login by now. It then gets a flush, which names no key.
        let keys = keys.filter(|keys| {
            self.redirect.is_none() || self.target().is_some_and(|other| may_read(&other, &self.access(), keys))
        });
        let keys =
            keys.map_or(Reply::Nil, |keys| Reply::Array(keys.iter().map(|key| Reply::Bytes(key[..].into())).collect()));
        let is_sent = self.target().is_some_and(|target| send(&target, keys));
        if !is_sent
            && let Some(id) = self.redirect_id()
            && self.own.details.lock().version == 3
        {
            push(&self.own, 3, vec![Reply::bytes("tracking-redir-broken"), Reply::Int(id as i64)]);
        }
    }

    fn close(&self) {
        self.own.session.replies.close();
    }
}
