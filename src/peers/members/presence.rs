//! Decides which process is a member: the process that answers at the member's address.
//!
//! A clone of a member's machine has the member's uuid and a higher boot counter, so its hello looks like a restart.
//! Admitting the clone would make the original an old copy for ever. So a new process counts only once it is
//! *confirmed*: this node has dialed the member, and that process has answered. Raft's replies need this direction
//! anyway.
//!
//! Sockets, locks and clocks are behind [`RemoteMember`], so the simulator runs this code too.

use crate::peers::members::identity::Watermark;
use crate::peers::wire::handshake::Hello;
use std::fmt;

/// One run of a member's program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProcessId {
    boot: u64,
    nonce: u64,
}

impl ProcessId {
    /// Returns the sender of a hello or welcome.
    pub(crate) fn of(greeting: &Hello) -> ProcessId {
        ProcessId { boot: greeting.boot, nonce: greeting.nonce }
    }
}

/// What this node knows of one member, and the means to dial that member.
pub(crate) trait RemoteMember {
    /// The watermark, which names the admitted process.
    fn watermark(&self) -> Option<Watermark>;
    /// The process of the last call of [`RemoteMember::record`].
    fn recorded(&self) -> Option<ProcessId>;
    /// Remembers the sender of `welcome` as confirmed, and adopts the addresses that it advertises.
    fn record(&self, welcome: &Hello);
    /// The addresses to try, in order. An unconfirmed process has advertised `claimed`.
    fn addresses(&self, claimed: Option<&str>) -> Vec<String>;
    /// Whether a control link from the member is open.
    fn is_linked(&self) -> bool;
    /// Returns a guard that excludes other probes of the member, or `None` if another probe lasts too long.
    fn begin_probe(&self) -> Option<impl Sized>;
    /// Does the handshake of a repair connection. Returns the welcome if it agrees with the watermark. Such a
    /// connection needs no confirmation, so two restarted nodes do not wait for each other.
    fn greet(&self, address: &str) -> Result<Hello, String>;
}

/// Why a process is not confirmed. Each further hello gets a new probe.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Unconfirmed {
    /// Another process of the member answers at this address.
    Occupied(String),
    /// The process answers at a new address, while the admitted process still has a link.
    StillLinked,
    /// No process of the member answers. Holds each address with its failure.
    Unreachable(Vec<String>),
    /// Another probe of the member is running.
    Busy,
}

/// Whether the sender of a hello or welcome is confirmed. Nothing may be learned from any other process.
pub(crate) fn is_confirmed(member: &impl RemoteMember, greeting: &Hello) -> bool {
    let sender = Some(ProcessId::of(greeting));
    let admitted = member.watermark().map(|mark| ProcessId { boot: mark.boot, nonce: mark.nonce });
    sender == admitted || sender == member.recorded()
}

/// Probes the member, unless the sender of `greeting` is confirmed already. The greeting must agree with the watermark.
/// A confirmation outlasts the sender's connection, so a probe may take longer than a handshake.
pub(crate) fn confirm(member: &impl RemoteMember, greeting: &Hello) -> Result<(), Unconfirmed> {
    if is_confirmed(member, greeting) {
        return Ok(());
    }
    let guard = member.begin_probe();
    // The probe before this one may have found the sender.
    if is_confirmed(member, greeting) {
        return Ok(());
    }
    let Some(_guard) = guard else { return Err(Unconfirmed::Busy) };
    let found_at = probe(member, greeting.reached_at());
    if is_confirmed(member, greeting) {
        return Ok(());
    }
    Err(Unconfirmed::Occupied(found_at?))
}

/// Confirms and records the process that has welcomed a connection to `address`. The first address needs no probe. A
/// later address does, because the member may have refused the connection at the first.
pub(crate) fn confirm_welcome(member: &impl RemoteMember, address: &str, welcome: &Hello) -> Result<(), Unconfirmed> {
    if !is_first(member, address) {
        confirm(member, welcome)?;
    }
    member.record(welcome);
    Ok(())
}

/// Records the first process that welcomes this node, and returns the address at which that process has answered.
fn probe(member: &impl RemoteMember, claimed: &str) -> Result<String, Unconfirmed> {
    let mut failures = Vec::new();
    let mut was_linked = member.is_linked();
    for address in member.addresses(Some(claimed)) {
        let answer = member.greet(&address);
        was_linked |= member.is_linked();
        match answer {
            // A failure at the first address does not show that the member has left. A busy leader of 0.4.0 refuses
            // most probes, because this node's acknowledgements overtake the hello, which then looks rolled back.
            Ok(welcome) if was_linked && !is_first(member, &address) && !is_confirmed(member, &welcome) => {
                return Err(Unconfirmed::StillLinked);
            }
            Ok(welcome) => {
                member.record(&welcome);
                return Ok(address);
            }
            Err(reason) => failures.push(format!("{address}: {reason}")),
        }
    }
    Err(Unconfirmed::Unreachable(failures))
}

fn is_first(member: &impl RemoteMember, address: &str) -> bool {
    member.addresses(None).first().is_some_and(|first| first == address)
}

/// The text follows the member's id.
impl fmt::Display for Unconfirmed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        const REMEDY: &str = "Stop the clone; to move a member, stop its old process first";
        match self {
            Unconfirmed::Occupied(address) => {
                write!(f, "runs twice, and only the process at {} counts. {REMEDY}", address.escape_debug())
            }
            Unconfirmed::StillLinked => write!(f, "has a new address, but its old process is still linked. {REMEDY}"),
            Unconfirmed::Unreachable(failures) => write!(
                f,
                "counts only once it answers at its address ({}). Stop it if it is a clone; otherwise check \
                 --advertise-peer, --dial, DNS and the firewall",
                failures.join("; ")
            ),
            Unconfirmed::Busy => write!(f, "counts only once it answers at its address, which is being dialed"),
        }
    }
}
