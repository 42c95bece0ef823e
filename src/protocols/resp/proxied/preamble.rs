//! The *preamble*: records from which a leader rebuilds the state of a proxied connection. The proxy has the only copy.
//! The leader appends what changes, and rewrites the preamble when it has doubled.

use crate::commands::scripting;
use crate::connection::attachment::{PreambleChange, cover};
use crate::connection::client::ConnectedClient;
use crate::keyspace::args::Args;
use crate::keyspace::command::Call;
use crate::keyspace::command::flags::NO_SCRIPT;
use crate::keyspace::multi::WatchedKey;
use crate::protocols::resp::proxied::records::{Modes, Record};
use crate::protocols::resp::state::RespState;
use crate::protocols::resp::subscribe::kind_of;
use crate::runtime::grants::step::Step;
use crate::service::pubsub::keyspace::are_events_enabled;
use crate::service::pubsub::{SubscriptionKind, Subscriptions};
use crate::service::replies::reply_queue::Closed;
use crate::service::scripts::script_cache::{Script, ScriptCache};
use crate::service::tracking::INVALIDATIONS_CHANNEL;
use crate::service::users::caller::Principal;
use crate::service::users::identity::ClientIdentity;
use std::collections::VecDeque;
use std::sync::Arc;

/// A preamble has the connection's last scripts, because ioredis sends each only once on a socket.
const SCRIPTS_BYTES_MAX: usize = 1 << 20;
const SCRIPTS_MAX: usize = 256;
/// A shorter preamble is not rewritten for its size.
const REWRITE_BYTES_MIN: usize = 16 << 10;

/// What the proxy's copy of the preamble says.
#[derive(Default)]
pub(super) struct Preamble {
    bytes: usize,
    bytes_at_rewrite: usize,
    must_rewrite: bool,
    principal: Option<Arc<Principal>>,
    /// The last records of the labels and of tracking.
    settings: Vec<u8>,
    modes: Option<Modes>,
    watches: usize,
    pub(super) covers_events: bool,
    /// The SHA-1 and the length of each script, oldest first. The last `new_scripts` have no record yet.
    scripts: VecDeque<(String, usize)>,
    new_scripts: usize,
}

impl Preamble {
    /// Notes that the connection's state was rebuilt from a preamble of this length.
    pub(super) fn note_restored(&mut self, bytes: usize, state: &RespState, client: &ConnectedClient) {
        self.bytes = bytes;
        self.principal = Some(client.session.caller.principal());
        self.settings = settings_of(state);
        self.modes = Some(modes_of(state));
        self.watches = state.transaction.watched.len();
        self.new_scripts = 0;
    }

    pub(super) fn note_script(&mut self, script: &Script) {
        if self.scripts.iter().any(|(sha, _)| *sha == script.sha) {
            return;
        }
        self.scripts.push_back((script.sha.clone(), script.text.len()));
        while self.scripts.len() > SCRIPTS_MAX
            || self.scripts.iter().map(|(_, bytes)| bytes).sum::<usize>() > SCRIPTS_BYTES_MAX
        {
            self.scripts.pop_front();
        }
        self.new_scripts = self.scripts.len().min(self.new_scripts + 1);
    }

    pub(super) fn note_call(&mut self, call: &Call<'_>) {
        // Any client can read its own preamble, and a hash must not lead to the text of another user's script.
        if let Some(script) = call.args.script.as_ref().filter(|_| !scripting::is_by_sha(call)) {
            self.note_script(script);
        } else if call.command.has(NO_SCRIPT) && scripting::is_flush(&call.args) {
            self.must_rewrite = true;
        }
    }

    /// RESET logs the client out, and only a user may load scripts.
    pub(super) fn note_reset(&mut self) {
        self.scripts.clear();
        self.new_scripts = 0;
        self.must_rewrite = true;
    }

    /// Records the result of a command like SUBSCRIBE or UNSUBSCRIBE.
    pub(super) fn note_subscriptions(
        &mut self,
        args: &Args<'_>,
        subscriptions: &Subscriptions,
        change: &mut PreambleChange,
    ) {
        let kind = kind_of(&args.text(0).to_lowercase());
        let before = change.records.len();
        for name in args.from(1) {
            let record = if subscriptions.contains(kind, name) { Record::Subscribe } else { Record::Unsubscribe };
            record(kind, name).put(&mut change.records);
        }
        self.bytes += change.records.len() - before;
        self.must_rewrite |= args.len() == 1 || self.has_doubled();
    }

    /// Whether the next update depends on the outcome of a command about scripts.
    pub(super) fn awaits_outcome(&self) -> bool {
        self.new_scripts > 0 || self.must_rewrite
    }

    fn has_doubled(&self) -> bool {
        self.bytes > REWRITE_BYTES_MIN.max(2 * self.bytes_at_rewrite)
    }

    /// Records the connection's state, which must have no open MULTI. Most of the state changes only if the connection
    /// has answered a command itself, as `has_session_command` says.
    pub(super) fn update(
        &mut self,
        state: &RespState,
        client: &mut ConnectedClient,
        has_session_command: bool,
    ) -> Result<(), Closed> {
        let _step = Step::begin();
        let principal = client.session.caller.principal();
        let (attachment, pipeline) = client.attached();
        let cache = &pipeline.node.shared.scripts;
        let change = &mut attachment.preamble;
        let before = change.records.len();
        cover(&pipeline.node, 2 * self.unrecorded_bytes(state))?;
        self.put_changes(state, has_session_command, cache, &mut change.records);
        let has_events = || pipeline.node.attached.get().is_some_and(|attached| are_events_enabled(&attached.values));
        let gets_events = state.subscriptions.as_ref().is_some_and(Subscriptions::uses_feed) && has_events();
        self.must_rewrite |= gets_events != self.covers_events;
        let added = change.records.len() - before;
        self.bytes += added;

        // The login comes first, because the other records need its permissions.
        let has_new_login = self.principal.as_ref().is_none_or(|recorded| !Arc::ptr_eq(recorded, &principal));
        if self.must_rewrite || has_new_login || (added > 0 && self.has_doubled()) {
            cover(&pipeline.node, 3 * self.bytes)?;
            *change =
                PreambleChange { records: self.rewrite(state, principal, gets_events, cache), replaces_all: true };
        }
        attachment.awaits_pushes = state.is_listening() || state.tracking.is_some();
        attachment.cursor.is_tied_to_node = is_tied_to_node(state);
        Ok(())
    }

    /// Estimates the records of the new scripts and watches.
    fn unrecorded_bytes(&self, state: &RespState) -> usize {
        let scripts = self.scripts.iter().rev().take(self.new_scripts).map(|(_, bytes)| *bytes);
        let watches = state.transaction.watched.iter().skip(self.watches);
        scripts.chain(watches.map(|watched| watched.key.len() + size_of::<WatchedKey>())).sum()
    }

    fn put_changes(&mut self, state: &RespState, has_session_command: bool, cache: &ScriptCache, out: &mut Vec<u8>) {
        if has_session_command
            && let settings = settings_of(state)
            && settings != self.settings
        {
            out.extend_from_slice(&settings);
            self.settings = settings;
            self.modes = None;
        }
        let modes = modes_of(state);
        if self.modes != Some(modes) {
            Record::Modes(modes).put(out);
            self.modes = Some(modes);
        }
        self.put_watches(&state.transaction.watched, state.last_command == "watch", out);
        for (sha, bytes) in self.scripts.split_off(self.scripts.len() - self.new_scripts) {
            // The script is missing if it does not compile, or was flushed.
            if let Some(script) = cache.get(&sha) {
                Record::Script(&script.text).put(out);
                self.scripts.push_back((sha, bytes));
            }
        }
        self.new_scripts = 0;
    }

    /// Between two updates, watches are either added or all cleared. A failed WATCH also spoils the earlier watches.
    fn put_watches(&mut self, watched: &[WatchedKey], follows_watch: bool, out: &mut Vec<u8>) {
        let has_failed = follows_watch && watched.last().is_some_and(|last| last.since.is_none());
        if watched.len() < self.watches || has_failed {
            Record::Unwatch.put(out);
            self.watches = 0;
        }
        for key in &watched[self.watches..] {
            Record::watch(key).put(out);
        }
        self.watches = watched.len();
    }

    fn rewrite(
        &mut self,
        state: &RespState,
        principal: Arc<Principal>,
        gets_events: bool,
        cache: &ScriptCache,
    ) -> Vec<u8> {
        let mut out = Vec::new();
        if let ClientIdentity::LoggedIn { name, secret, .. } = &principal.identity {
            Record::Login { name, secret }.put(&mut out);
        }
        let scripts = std::mem::take(&mut self.scripts);
        *self = Preamble { principal: Some(principal), new_scripts: scripts.len(), scripts, ..Preamble::default() };
        self.put_changes(state, true, cache, &mut out);
        for kind in SubscriptionKind::ALL {
            for name in state.subscriptions.iter().flat_map(|subscriptions| subscriptions.names(kind)) {
                Record::Subscribe(kind, &name).put(&mut out);
            }
        }
        self.covers_events = gets_events;
        if gets_events {
            Record::CoversEvents.put(&mut out);
        }
        self.bytes = out.len();
        self.bytes_at_rewrite = out.len();
        out
    }
}

fn modes_of(state: &RespState) -> Modes {
    let has_caching_exception = state.tracking.as_ref().is_some_and(|tracking| tracking.has_exception);
    Modes { version: state.version as u8, database: state.database, replies: state.reply_mode, has_caching_exception }
}

/// Names every field of the state, so that a new field cannot be forgotten.
fn settings_of(state: &RespState) -> Vec<u8> {
    let RespState {
        name,
        library_name,
        library_version,
        tracking,
        // These have other records, or tie the connection to its node.
        version: _,
        database: _,
        reply_mode: _,
        subscriptions: _,
        transaction: _,
        monitoring: _,
        // These belong to one command.
        last_command: _,
        is_muted: _,
        local: _,
        // These belong to one attachment, or mean nothing there.
        id: _,
        node: _,
        registration: _,
        listener_mark: _,
        addresses: _,
        persona: _,
        is_relay: _,
        is_proxied: _,
        takes_moving: _,
        sentinel: _,
        remote: _,
        revocation: _,
        sleeper: _,
        confirmed_read: _,
    } = state;
    let mut out = Vec::new();
    Record::Labels([name, library_name, library_version].map(String::clone)).put(&mut out);
    tracking.as_ref().map_or(Record::NoTracking, |tracking| Record::Tracking(tracking.options())).put(&mut out);
    out
}

fn is_tied_to_node(state: &RespState) -> bool {
    let redirects = state.tracking.as_ref().is_some_and(|tracking| tracking.redirect_id() > 0);
    let awaits_redirects =
        state.subscriptions.as_ref().is_some_and(|all| all.contains(SubscriptionKind::Channel, INVALIDATIONS_CHANNEL));
    state.monitoring.is_some() || redirects || awaits_redirects
}
