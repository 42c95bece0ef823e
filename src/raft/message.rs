//! The core's data types: log positions, configurations, and the messages between nodes. None of them holds payload
//! bytes; the host sends the records of an append together with the message.

use std::fmt;

/// The core's identifier for a node: a small number that the membership assigns and never reuses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// Identifies a log entry by term and index. The derived order (term first, then index) is the paper's "at least as up
/// to date" (section 5.4.1). The zero value is the position before the first entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EntryId {
    /// Term of the leader that created the entry; 0 only before the first entry.
    pub term: u64,
    /// Log index, from 1; 0 only before the first entry.
    pub index: u64,
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.term, self.index)
    }
}

/// The state that a node persists in addition to its log: the current term and its vote in that term (paper, figure 2).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct HardState {
    /// The latest term that this node has taken part in.
    pub term: u64,
    /// The candidate it voted for in that term.
    pub vote: Option<NodeId>,
}

/// A cluster configuration. Both lists are sorted. Voters count for quorums; learners only receive the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Config {
    /// Members whose votes and acknowledgements count.
    pub voters: Vec<NodeId>,
    /// Members that receive the log and do not vote.
    pub learners: Vec<NodeId>,
}

/// A run of consecutive entries of one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct TermRun {
    /// The entries' term.
    pub term: u64,
    /// The number of entries, at least 1.
    pub count: u64,
}

/// Describes consecutive entries without their payloads: their terms, and which of them are configuration entries.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Entries {
    /// The terms, in log order. They never decrease.
    pub runs: Vec<TermRun>,
    /// Configuration entries among them, as (index, members).
    pub configs: Vec<(u64, Config)>,
}

impl Entries {
    /// The number of entries.
    pub fn count(&self) -> u64 {
        self.runs.iter().map(|run| run.count).sum()
    }

    /// Whether a leader of `term` could have sent these entries after `prev`: terms never decrease and never exceed the
    /// leader's, the configurations are ordered and lie within the entries, and no index overflows.
    pub fn may_follow(&self, prev: EntryId, term: u64) -> bool {
        let mut end = prev.index;
        let mut newest = prev.term;
        for run in &self.runs {
            let Some(next) = end.checked_add(run.count) else { return false };
            if run.term < newest || run.count == 0 {
                return false;
            }
            end = next;
            newest = run.term;
        }
        let mut config_at = prev.index;
        for (index, _) in &self.configs {
            if *index <= config_at || *index > end {
                return false;
            }
            config_at = *index;
        }
        newest <= term
    }

    /// Adds one entry of `term` at the end.
    pub fn push(&mut self, term: u64) {
        match self.runs.last_mut() {
            Some(run) if run.term == term => run.count += 1,
            _ => self.runs.push(TermRun { term, count: 1 }),
        }
    }
}

/// A message with its sender, its receiver and the sender's term, which was durable before the message was sent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Envelope {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The sender's durable term. In a pre-vote this is its current term; the proposed term is in the message.
    pub term: u64,
    /// The message.
    pub message: Message,
}

/// The messages between nodes; the table in [`crate::raft`] shows which node sends them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Message {
    /// Pre-vote: asks whether the receiver would vote for the sender in `proposed_term`. It changes neither the
    /// receiver's term nor its vote (thesis, section 9.6).
    PreVote {
        /// The term the sender would campaign in.
        proposed_term: u64,
        /// The sender's last entry.
        last: EntryId,
    },
    /// Reply to a pre-vote.
    PreVoteReply {
        /// Echo of the proposed term.
        proposed_term: u64,
        /// Whether the vote would be granted.
        granted: bool,
    },
    /// `RequestVote` of the paper.
    Vote {
        /// The candidate's last entry.
        last: EntryId,
        /// The election is part of a leadership transfer, so the receiver may vote even though it has a live leader.
        transfer: bool,
    },
    /// Reply to a vote request.
    VoteReply {
        /// Whether the vote was granted.
        granted: bool,
    },
    /// `AppendEntries`, with or without entries, on the bulk link. The host sends the records together with the
    /// message.
    Append {
        /// The entry right before the first one sent.
        prev: EntryId,
        /// The terms and configurations of the entries sent.
        entries: Entries,
        /// The leader's commit index.
        commit: u64,
        /// The latest ReadIndex round that started before this message was sent.
        round: u64,
    },
    /// Acknowledges an append: all entries up to `matched` are durable here and match the leader's log.
    Appended {
        /// The match index: up to here, the log is durable and matches the leader's.
        matched: u64,
        /// Echo of the append's ReadIndex round, or of a later one that the follower has seen.
        round: u64,
    },
    /// Rejects an append, because `prev` is not in this log or there is no space for the entries.
    AppendRejected {
        /// The index of the rejected `prev`. If space is lacking, the index of the first entry that was not accepted.
        prev_index: u64,
        /// The last entry of this log that may match: its index is at most `prev_index`.
        hint: EntryId,
        /// Echo of the append's ReadIndex round.
        round: u64,
    },
    /// The leader's heartbeat. The replies also confirm ReadIndex rounds.
    Heartbeat {
        /// The minimum of the leader's commit index and this follower's match index, so that the heartbeat can safely
        /// overtake appends.
        commit: u64,
        /// The latest ReadIndex round that started before this message was sent.
        round: u64,
    },
    /// Reply to a heartbeat.
    HeartbeatReply {
        /// Echo of the ReadIndex round.
        round: u64,
        /// Highest index verified against this leader in this term, durable or not.
        verified: u64,
        /// Whether the sender could accept a leadership transfer: it has free space, a working disk and no corruption.
        able: bool,
        /// Whether the sender's disk is too full for another log segment.
        short: bool,
    },
    /// Announces a snapshot up to `last` (`InstallSnapshot`). The host sends its files.
    Snapshot {
        /// Last entry that the snapshot includes.
        last: EntryId,
    },
    /// Reply to a snapshot: all entries up to `matched` are durable and match the leader's log.
    SnapshotReply {
        /// As in [`Message::Appended`].
        matched: u64,
    },
    /// Leadership transfer: tells the receiver to start an election immediately (thesis, section 3.10).
    TimeoutNow,
    /// Asks the leader for its last index. Sent by a node that lost its log and does not know how far it reached in the
    /// current term.
    LastIndex {
        /// Chosen at random after the sender started, so a reply with this token is newer than the loss of the log.
        token: u64,
    },
    /// The leader's reply to [`Message::LastIndex`].
    LastIndexReply {
        /// Echo of the token.
        token: u64,
        /// The leader's last index. No log holds an entry of the leader's term beyond it yet.
        index: u64,
    },
    /// Tells the leader that a large append is still arriving. Repeated until the append is complete, so that the
    /// leader neither resends it nor transfers leadership.
    Arriving,
}

impl Message {
    /// Whether the message belongs on the bulk link; all others travel on the control link.
    pub fn is_bulk(&self) -> bool {
        matches!(self, Message::Append { .. } | Message::Snapshot { .. })
    }
}
