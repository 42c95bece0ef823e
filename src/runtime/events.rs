//! The names of log events, for tools that parse the log. A name never changes its meaning. Every line of level `info`
//! or above has one of them as its target, which `tests/tidy.rs` checks.

/// Names and meanings of the events in 0.1.0, in alphabetical order. The length is part of the public type, so new
/// events go into a second list.
pub const EVENTS: [(&str, &str); 62] = [
    ("accept_failed", "a connection could not be accepted, usually for lack of file descriptors or threads"),
    ("address_local", "no other machine can reach this node"),
    ("admitted", "this node was admitted to a running cluster"),
    ("alone", "this node is a single-node cluster, although --peers names other nodes"),
    ("applicant", "a node asks to join the cluster"),
    ("backup_failed", "a backup for a client was aborted"),
    ("begins_anew", "the process restarts (re-exec) to repair corruption or to load a snapshot"),
    ("campaigns", "this node asks for votes"),
    ("certificates", "the TLS files have changed, are invalid, or expire soon"),
    ("client_cut", "the server closed a client connection"),
    ("clients_left", "client connections did not close in time"),
    ("connections_lowered", "the operating system allows fewer client connections than configured"),
    ("damage", "corrupt data was found"),
    ("directory_readable", "the data directory is world-readable"),
    ("ends", "the process exits because of an error"),
    ("file_unknown", "an unknown file in the data directory is ignored"),
    ("files_back", "quarantined files are in use again"),
    ("follows", "this node follows a leader"),
    ("founded", "a new cluster was bootstrapped with this node"),
    ("founding_waits", "an empty node waits for other nodes to bootstrap, or for an admin to add it"),
    ("hint_damaged", "a segment is read in full, because its hint file is corrupt"),
    ("hint_failed", "a hint file could not be written"),
    ("insecure", "other machines can reach this node without TLS or without authentication"),
    ("leads", "this node is the leader"),
    ("lines_lost", "log lines were dropped"),
    ("link_ended", "a connection from a peer was closed"),
    ("link_lost", "there is no connection to a peer"),
    ("linked", "a connection to a peer was opened"),
    ("marks_failed", "the peer watermarks could not be made durable"),
    ("members", "a node has joined, was promoted to voter, or has left"),
    ("merge_failed", "files could not be merged"),
    ("message_dropped", "a message to a peer cannot be sent"),
    ("name_waits", "a host name does not resolve yet"),
    ("no_leader", "this node knows no leader"),
    ("no_room", "the disk is full; only deletions are accepted"),
    ("peer_refused", "a peer is refused"),
    ("quarantine", "the corrupt log is quarantined and fetched again"),
    ("read_refused", "a read hit corrupt data"),
    ("ready", "this node is listening and knows a leader"),
    ("recovered", "the log was recovered at startup"),
    ("removed", "this node was removed from its cluster"),
    ("repair_asks", "lost entries are being fetched from another node"),
    ("repair_begins", "log repair has started"),
    ("repair_postponed", "this node starts before its files are repaired"),
    ("repair_waits", "log repair is waiting for another node"),
    ("repaired", "the log is intact again"),
    ("room_again", "there is disk space for the log again"),
    ("scrub_failed", "the background scrub could not read a file"),
    ("setting_unknown", "an environment variable looks like a misspelt setting"),
    ("settings", "a signal asked this node to reload its settings"),
    ("slow", "a request took longer than --slow"),
    ("snapshot_begins", "a snapshot transfer has started or resumed"),
    ("snapshot_failed", "a snapshot transfer was aborted"),
    ("snapshot_interrupted", "a snapshot transfer was interrupted and can resume"),
    ("snapshot_received", "a snapshot was received"),
    ("snapshot_sent", "a snapshot was sent"),
    ("state_differs", "nodes hold different data"),
    ("stopping", "a signal asked this node to stop"),
    ("stranger_closed", "an unauthenticated connection on the peer port was evicted"),
    ("stranger_refused", "a connection on the peer port is not from a peer"),
    ("tls", "TLS is enabled, and either required or optional"),
    ("users", "an admin changed a user"),
];

/// The events that were added after 0.1.0.
const ADDED: &[(&str, &str)] = &[
    ("copy_on_write", "files are copy-on-write, so a full disk can make this node exit"),
    ("election_timeout", "the election timeout is stretched because nodes run late, or is back to normal"),
    ("feature_level", "the cluster's feature level was raised, or a new cluster could not raise it"),
    ("forward_lost", "there is no forwarding link to the leader, so this node cannot serve Redis or etcd clients"),
    ("forward_restored", "the forwarding link is open again"),
    ("handshake_failed", "a TLS handshake on the client or admin port failed"),
    ("migrated", "a data directory of an older format was migrated"),
    ("notifications_lost", "the leader could not publish keyspace notifications as fast as keys changed"),
    ("problem", "something refuses requests, or soon will; see `problems` in STATUS"),
    ("problem_ended", "such a problem is over"),
    ("read_leases", "read leases were turned on or off"),
    ("redelivered", "popped items were pushed back, because their replies may have been lost"),
    ("redelivery_dropped", "a popped item was not pushed back, because its list has expired or has another type"),
    ("redelivery_failed", "a popped item could not be pushed back yet"),
    ("relay_failed", "this node cannot reach the client port of a leader that runs 0.1.0"),
    ("serving_again", "this node had withdrawn, and reaches a leader again"),
    ("setting_doubtful", "a setting is valid, but probably unintended"),
    ("withdrawn", "this node reaches no leader, and sends its clients to other nodes"),
];

/// Whether the target of a log line is the name of an event.
pub(crate) fn is_event(target: &str) -> bool {
    EVENTS.iter().chain(ADDED).any(|(name, _)| *name == target)
}

#[cfg(test)]
mod tests;
