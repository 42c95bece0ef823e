//! The bounds of a search. Each set has high limits for a few kinds of event and low limits for the rest, because the
//! full product would be too large. Schedules that need many kinds at once are left to the random runs in `tests/raft`.

use std::fmt;

/// The limits of one search, and which disk writes are asynchronous.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Bounds {
    pub(crate) name: &'static str,
    /// Number of members.
    pub(crate) nodes: usize,
    /// Number of initial voters. The other members are learners.
    pub(crate) voters: usize,
    /// Number of membership changes.
    pub(crate) changes: u8,
    /// The first member starts as the leader, and all members have its first entry.
    pub(crate) led: bool,
    /// This member's disk is lost right after the start.
    pub(crate) lost: Option<usize>,
    /// Highest term in which a member campaigns.
    pub(crate) terms: u64,
    /// Only the first this many members may campaign, provided that they are voters.
    pub(crate) candidates: usize,
    /// Entries proposed, besides each leader's no-op.
    pub(crate) proposals: u8,
    /// Crashes, each followed by a restart from what is durable.
    pub(crate) crashes: u8,
    /// Messages delivered twice.
    pub(crate) duplicates: u8,
    /// How often a leader's heartbeat timer may fire.
    pub(crate) heartbeat_timeouts: u8,
    /// Number of reads.
    pub(crate) reads: u8,
    /// Number of requests for read points.
    pub(crate) follower_reads: u8,
    /// Maximum messages in flight from one member to another. One more drops the oldest.
    pub(crate) link: usize,
    /// The first two members are partitioned from each other.
    pub(crate) partitioned: bool,
    /// Whether heartbeats and their replies are delivered. If not, all of them are lost.
    pub(crate) heartbeats: bool,
    /// Term and vote are durable only some time after they are issued.
    pub(crate) slow_votes: bool,
    /// Entries are durable only some time after they are issued.
    pub(crate) slow_writes: bool,
}

/// The minimal bounds, on which all other sets are based.
const BASE: Bounds = Bounds {
    name: "",
    nodes: 3,
    voters: 3,
    changes: 0,
    led: false,
    lost: None,
    terms: 2,
    candidates: usize::MAX,
    proposals: 0,
    crashes: 0,
    duplicates: 0,
    heartbeat_timeouts: 0,
    reads: 0,
    follower_reads: 0,
    link: 1,
    partitioned: false,
    heartbeats: false,
    slow_votes: false,
    slow_writes: false,
};

/// Targets the bug in which a duplicate of an old append truncates later, acknowledged entries.
fn stale_appends() -> Bounds {
    Bounds {
        name: "old ones",
        terms: 1,
        candidates: 1,
        slow_writes: true,
        proposals: 1,
        duplicates: 1,
        link: 2,
        ..BASE
    }
}

/// Targets committing an entry of an older term by counting replicas (Raft paper, figure 8). Two candidates alternate,
/// with one voter between them.
fn figure_8() -> Bounds {
    Bounds { name: "figure 8", terms: 4, candidates: 2, partitioned: true, ..BASE }
}

/// One voter becomes two, and one again.
fn growth() -> Bounds {
    Bounds { name: "growth", nodes: 2, voters: 1, changes: 2, terms: 3, crashes: 1, slow_writes: true, ..BASE }
}

/// Two leaders change the membership in turn, and one of the entries is dropped.
fn rivals() -> Bounds {
    Bounds { name: "rivals", voters: 2, changes: 2, led: true, ..BASE }
}

/// A voter's disk is lost, and a new member replaces it.
fn replaced() -> Bounds {
    Bounds { name: "replaced", nodes: 4, changes: 2, led: true, lost: Some(2), ..BASE }
}

/// Returns the sets for ordinary test runs, which are searched completely in a few seconds.
pub(crate) fn small() -> Vec<Bounds> {
    vec![
        Bounds { name: "terms", ..BASE },
        Bounds { name: "votes", candidates: 2, slow_votes: true, ..BASE },
        Bounds { name: "crashes", terms: 1, crashes: 1, slow_votes: true, ..BASE },
        Bounds { name: "writes", candidates: 2, slow_writes: true, ..BASE },
        Bounds { name: "losses", terms: 1, slow_writes: true, proposals: 1, crashes: 1, ..BASE },
        Bounds { name: "appends", terms: 1, proposals: 1, duplicates: 1, link: 2, ..BASE },
        Bounds { name: "reads", reads: 1, ..BASE },
        Bounds { name: "points", follower_reads: 1, nodes: 4, candidates: 2, led: true, ..BASE },
        stale_appends(),
        figure_8(),
        growth(),
        rivals(),
        replaced(),
    ]
}

/// Returns the sets for up to an hour of a release build. Each targets a class of bugs; its comment names one that it
/// has been seen to find.
pub(crate) fn large() -> Vec<Bounds> {
    vec![
        // A vote that is sent or requested before it is durable.
        Bounds { name: "votes", crashes: 1, slow_votes: true, ..BASE },
        stale_appends(),
        Bounds { name: "beats", terms: 1, proposals: 1, duplicates: 1, heartbeat_timeouts: 1, link: 2, ..BASE },
        // A leader that counts its own copy too early; a write completion that covers entries it did not write; a wrong
        // log comparison.
        Bounds { name: "writes", slow_writes: true, proposals: 1, ..BASE },
        Bounds { name: "losses", slow_writes: true, crashes: 1, ..BASE },
        Bounds { name: "appends", proposals: 1, duplicates: 1, ..BASE },
        // Stale reads at a new or deposed leader.
        Bounds { name: "reads", reads: 1, heartbeats: true, proposals: 1, ..BASE },
        // Counting votes from other terms.
        Bounds { name: "terms", terms: 3, ..BASE },
        figure_8(),
        // A membership change before the leader has committed anything in its term (Ongaro, 2015); also with four
        // voters.
        Bounds { terms: 3, crashes: 1, slow_writes: true, ..rivals() },
        Bounds { name: "four", nodes: 5, voters: 4, candidates: 2, terms: 3, ..rivals() },
        Bounds { nodes: 3, terms: 2, slow_writes: false, ..growth() },
        Bounds { proposals: 1, terms: 3, ..replaced() },
        Bounds { name: "asked", changes: 1, reads: 1, heartbeats: true, ..rivals() },
        Bounds { name: "points", follower_reads: 1, proposals: 1, slow_votes: true, led: true, ..BASE },
        Bounds { name: "pairs", follower_reads: 1, terms: 3, ..rivals() },
    ]
}

impl fmt::Display for Bounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Bounds {
            name, nodes, voters, changes, terms, candidates, proposals, crashes, duplicates, reads, link, ..
        } = self;
        write!(f, "{name:<8} {nodes} nodes, ")?;
        if *changes > 0 {
            write!(f, "{voters} of them vote at first, {changes} changes, ")?;
        }
        write!(f, "{} candidates, {terms} terms, {proposals} proposals, {crashes} crashes, ", candidates.min(nodes))?;
        write!(
            f,
            "{duplicates} duplicates, {} heartbeat timeouts, {reads} reads, {link} messages per link",
            self.heartbeat_timeouts
        )?;
        for (flag, text) in [
            (self.follower_reads > 0, "reads at followers"),
            (self.led, "starts with a leader"),
            (self.lost.is_some(), "one disk lost"),
            (self.partitioned, "two partitioned from each other"),
            (self.heartbeats, "heartbeats"),
            (self.slow_votes, "slow votes"),
            (self.slow_writes, "slow writes"),
        ] {
            if flag {
                write!(f, ", {text}")?;
            }
        }
        Ok(())
    }
}
