//! A client port for tests of a node without peers.

use super::*;

impl Frontend {
    /// Like [`Frontend::attach`], but with the watches that blocking commands need.
    pub(crate) fn serve_without_peers(&mut self, raft: RaftInbox, values: Values) -> Result<Notifier> {
        self.start_executor(raft, values.clone(), false)?;
        let node = self.node();
        let watches = Arc::new(Watches::new(values, 1, node.outlet.memory.watch.clone(), WatchLimits::default()));
        let forwarder = Forwarder::without_peers(Arc::clone(node), protocols::DECODE_FORWARDED);
        let services = MemberServices { forwarder, watches: Arc::clone(&watches) };
        assert!(self.port.host.member.set(services).is_ok(), "the client port serves a member already");
        Notifier::start(watches)
    }
}
