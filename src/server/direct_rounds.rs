//! Connects the threads of clients and peers to the replica's [`DirectRounds`].

use crate::executor::inbox::{ReplyTo, TryConfirm, respond};
use crate::peers::Peers;
use crate::replica::actions::Outgoing;
use crate::replica::direct_rounds::{DirectRounds, Heartbeats};
use crate::server::responders::Responders;
use std::sync::{Arc, Weak};

/// Offers the peers' messages to the rounds, and returns the function through which reads enter the rounds.
pub(super) fn connect(
    rounds: Arc<DirectRounds<ReplyTo>>,
    peers: &Arc<Peers>,
    responders: &Arc<Responders>,
) -> TryConfirm {
    // The peers own the first closure, and the responders must end with the Raft thread.
    let shared = Arc::clone(&rounds);
    let links = Arc::downgrade(peers);
    let responders = Arc::downgrade(responders);
    peers.intercept_heartbeat_replies(Box::new(move |envelope| {
        let Some((heartbeats, replies)) = shared.on_message(envelope) else { return false };
        send(&links, heartbeats);
        match responders.upgrade() {
            Some(responders) => responders.send(replies),
            None => respond(replies),
        }
        true
    }));
    let links = Arc::downgrade(peers);
    Arc::new(move |read| {
        let heartbeats = rounds.enter(read)?;
        send(&links, heartbeats);
        Ok(())
    })
}

fn send(peers: &Weak<Peers>, heartbeats: Heartbeats) {
    for envelope in heartbeats {
        if let Some(peers) = peers.upgrade() {
            peers.send(Outgoing { envelope, records: Vec::new() });
        }
    }
}
