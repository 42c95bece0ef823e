//! Asks for and grants read leases, keeps the promise note up to date, and changes the setting on an operator's
//! command.

use crate::raft::NodeId;
use crate::replica::Replica;
use crate::replica::controller::commands::CommandVerdict;
use crate::replica::read_lease::PROMISE_MS;
use crate::replica::read_lease::grants::Grants;
use crate::replica::read_lease::promise::Promise;
use crate::replica::read_lease::shared::{Ask, ENDLESS, ReadLeaseCommand, ReadLeaseMessage};
use crate::storage::files::feature::Feature;
use crate::storage::files::record::{Operation, encode_operation};
use crate::storage::files::reserved::READ_LEASES;
use crate::storage::log::promise_note;

impl<C: Clone> Replica<C> {
    /// Lets this node take part in read leases. Must be called before the first event. `noted_ms` is the recovered
    /// promise note, and `now` the machine's clock. The host must send [`Replica::take_read_lease_messages`] after each
    /// flush.
    pub(in crate::replica) fn support_read_leases(&mut self, noted_ms: u32, now: u64) {
        self.read_leases.is_supported = true;
        self.read_leases.promise = Promise::recovered(noted_ms, now);
        self.set_lease_clock(now);
    }

    /// Sets the clock of stamps and promises. It may lag behind the machine's clock, which only shortens leases and
    /// prolongs promises.
    pub(crate) fn set_lease_clock(&mut self, now: u64) {
        self.read_leases.clock = now;
        self.node.set_bound(self.read_leases.promise.binds_at(now) || self.abstains_at(now));
    }

    /// Returns when the read lease ends, or 0 if there is none. The host publishes it after each flush, before it sends
    /// any message.
    pub(crate) fn read_lease_end(&self) -> u64 {
        let voters = &self.node.config().voters;
        let own = self.node.id();
        if *voters == [own] && self.serving() > 0 {
            ENDLESS
        } else if self.wants_read_lease() {
            self.read_leases.grants.end(voters, own)
        } else {
            0
        }
    }

    /// Returns the asks and grants for the control links. Each may be lost.
    pub(crate) fn take_read_lease_messages(&mut self) -> Vec<(NodeId, ReadLeaseMessage)> {
        std::mem::take(&mut self.read_leases.outbox)
    }

    /// Returns the milliseconds until the next ask is due.
    pub(crate) fn ms_to_ask(&self) -> u64 {
        if self.wants_read_lease() { self.read_leases.grants.ms_to_ask(self.now) } else { u64::MAX }
    }

    fn wants_read_lease(&self) -> bool {
        self.read_leases.promise_ms > 0 && self.serving() > self.read_leases.given_up_term
    }

    /// Called when this node wins or loses leadership. Its promise stays.
    pub(crate) fn forget_grants(&mut self) {
        self.read_leases.grants = Grants::default();
        self.read_leases.proposed = 0;
    }

    /// Follows the setting in the applied state, first in memory and then in the promise note.
    pub(crate) fn follow_read_lease_setting(&mut self) {
        let leases = &mut self.read_leases;
        let applied = self.applier.applied();
        if leases.is_supported && leases.looked_up_at != applied {
            leases.looked_up_at = applied;
            let promise_ms = u32::try_from(self.applier.expires_at(READ_LEASES)).unwrap_or(0);
            if leases.promise_ms != promise_ms {
                leases.promise_ms = promise_ms;
                log::info!(target: "read_leases", "{}", describe(promise_ms));
            }
        }
        // The job also writes term and vote, so it must not replace newer ones.
        let Some(state) = self.node.settled_hard_state() else { return };
        let must_store = leases.promise.begin_storing(leases.promise_ms, leases.clock);
        if must_store {
            self.actions.jobs.push(promise_note::job(state, leases.promise_ms));
        }
    }

    /// On the leader: asks the voters to renew their promises, if that is due.
    pub(crate) fn ask_for_promises(&mut self) {
        if !self.wants_read_lease() {
            return;
        }
        let is_due = self.read_leases.grants.take_ask(self.now, self.read_leases.promise_ms);
        if !is_due {
            return;
        }
        let ask =
            Ask { term: self.node.term(), stamp: self.read_leases.clock, promise_ms: self.read_leases.promise_ms };
        let others = self.node.config().voters.iter().filter(|voter| **voter != self.node.id());
        self.read_leases.outbox.extend(others.map(|voter| (*voter, ReadLeaseMessage::Ask(ask))));
    }

    pub(super) fn on_read_lease_message(&mut self, from: NodeId, message: ReadLeaseMessage, arrived: u64) {
        match message {
            ReadLeaseMessage::Ask(ask) => self.on_ask(from, ask, arrived),
            ReadLeaseMessage::Grant(ask) => self.on_grant(from, ask),
        }
    }

    fn on_ask(&mut self, from: NodeId, ask: Ask, arrived: u64) {
        let follows = self.node.leader() == Some(from) && ask.term == self.node.term() && self.node.may_write();
        let leases = &mut self.read_leases;
        // Promises beyond the setting would keep the note from ever getting shorter.
        if !follows || ask.promise_ms > leases.promise_ms {
            return;
        }
        let has_promised = leases.promise.extend(arrived, ask.promise_ms);
        if has_promised {
            self.node.set_bound(true);
            leases.outbox.push((from, ReadLeaseMessage::Grant(ask)));
        }
    }

    fn on_grant(&mut self, from: NodeId, ask: Ask) {
        let may_be_own = ask.stamp <= self.read_leases.clock && PROMISE_MS.contains(&ask.promise_ms);
        if self.node.is_leader() && ask.term == self.node.term() && may_be_own {
            self.read_leases.grants.record(from, ask.stamp, ask.promise_ms);
        }
    }

    /// Evaluates an operator's command, and starts to execute it. The error is the leader, if this node knows it.
    pub(super) fn execute_read_lease_command(
        &mut self,
        command: ReadLeaseCommand,
    ) -> Result<CommandVerdict, Option<NodeId>> {
        if !self.node.is_leader() {
            return Err(self.node.leader());
        }
        let shortest = *PROMISE_MS.start();
        let longest = *PROMISE_MS.end();
        let wanted_ms = match command {
            ReadLeaseCommand::Off => 0,
            ReadLeaseCommand::On(None) => self.configured_timeout().clamp(shortest.into(), longest.into()) as u32,
            ReadLeaseCommand::On(Some(promise_ms)) if PROMISE_MS.contains(&promise_ms) => promise_ms,
            ReadLeaseCommand::On(Some(promise_ms)) => {
                return Ok(CommandVerdict::Refused(format!(
                    "a promise time of {promise_ms} ms is out of range: give {shortest} to {longest} ms, or none for \
                     the election timeout"
                )));
            }
        };
        if self.serving() == 0 {
            return Ok(CommandVerdict::Busy("the leader does not serve clients yet".to_owned()));
        }
        self.follow_read_lease_setting();
        if self.read_leases.proposed <= self.applier.applied() {
            if self.read_leases.promise_ms == wanted_ms {
                return Ok(CommandVerdict::Done(describe(wanted_ms)));
            }
            if let Err(refusal) = Feature::ReadLeases.require(self.level()) {
                return Ok(CommandVerdict::Refused(refusal.to_string()));
            }
            match self.propose_own(setting_record(wanted_ms), 1) {
                Ok(entry) => self.read_leases.proposed = entry.index,
                Err(busy) => return Ok(CommandVerdict::Busy(busy.to_string())),
            }
        }
        Ok(CommandVerdict::Waits("changing the setting".to_owned()))
    }
}

fn setting_record(promise_ms: u32) -> Vec<u8> {
    let key = READ_LEASES;
    let mut record = Vec::new();
    match promise_ms {
        0 => encode_operation(&mut record, &Operation::Remove { key }),
        _ => encode_operation(&mut record, &Operation::SetWithLife { key, value: b"", life: promise_ms.into() }),
    }
    record
}

fn describe(promise_ms: u32) -> String {
    match promise_ms {
        0 => "read leases are off".to_owned(),
        _ => format!("read leases are on, with a promise time of {promise_ms} ms"),
    }
}
