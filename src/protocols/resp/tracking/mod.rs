//! CLIENT TRACKING: which requests of a connection fill its cache. `src/service/tracking/` finds the changes.
//!
//! A connection learns of its own writes before their replies, unless it uses `BCAST`, `REDIRECT` or `NOLOOP`. Writes
//! that may be attempts at a lock are an exception. If the reply to a read of the key is still due, a second
//! invalidation follows that reply.

mod options;
mod recipient;

use crate::connection::client::{ConnectedClient, Forwarding};
use crate::connection::protocol::Context;
use crate::dispatch::request::Action;
use crate::keyspace::args::SYNTAX;
use crate::keyspace::command::Call;
use crate::keyspace::command::flags::{READ, SCRIPT, WRITE};
use crate::protocols::resp::command_table::Description;
use crate::protocols::resp::node::ClientRecord;
use crate::protocols::resp::tracking::options::{Selection, check_overlap};
use crate::protocols::resp::tracking::recipient::InvalidationRecipient;
use crate::service::fault::Fault;
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::tracking::{KeyName, TrackedCache};
use std::collections::BTreeSet;
use std::sync::Arc;

pub(super) use options::TrackingOptions;

pub(super) const NO_CHOICE: &str =
    "CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled";

/// The state of a connection whose tracking is on.
pub(super) struct Tracking {
    cache: TrackedCache,
    recipient: Arc<InvalidationRecipient>,
    selection: Selection,
    prefixes: BTreeSet<KeyName>,
    /// NOLOOP.
    omits_own_writes: bool,
    /// CLIENT CACHING has made an exception for the next command or transaction.
    pub(super) has_exception: bool,
    is_held: bool,
}

fn applied(context: &Context<'_>) -> u64 {
    context.values.map_or(0, |values| values.store.applied())
}

fn may_try_lock(call: &Call<'_>) -> bool {
    let has_nx_option = (2..call.args.len()).any(|at| call.args.is(at, "NX"));
    call.command.has(SCRIPT) || call.command.name.ends_with("nx") || has_nx_option
}

impl Tracking {
    /// Turns tracking on, or changes its options. An error changes nothing.
    pub(super) fn enable(
        tracking: &mut Option<Tracking>,
        options: TrackingOptions,
        own: Arc<ClientRecord>,
        redirect: Option<&Arc<ClientRecord>>,
        context: &Context<'_>,
    ) -> Result<(), Fault> {
        let id = own.session.replies.id();
        let recipient = Arc::new(InvalidationRecipient::new(own, redirect));
        if let Some(tracking) = tracking {
            return tracking.configure(options, recipient, context);
        }
        let mut new = Tracking {
            cache: TrackedCache::new(&context.shared.caches, id, Arc::clone(&recipient) as _, context.session_memory),
            recipient: Arc::clone(&recipient),
            selection: options.selection,
            prefixes: BTreeSet::new(),
            omits_own_writes: false,
            has_exception: false,
            is_held: false,
        };
        new.configure(options, recipient, context)?;
        *tracking = Some(new);
        Ok(())
    }

    fn configure(
        &mut self,
        mut options: TrackingOptions,
        recipient: Arc<InvalidationRecipient>,
        context: &Context<'_>,
    ) -> Result<(), Fault> {
        self.selection.check_switch(options.selection)?;
        for prefix in &options.prefixes {
            check_overlap(prefix, &self.prefixes, "an existing")?;
        }
        if options.selection == Selection::Prefixes && options.prefixes.is_empty() {
            options.prefixes.insert(KeyName::default());
        }
        let added: Vec<_> = options.prefixes.difference(&self.prefixes).cloned().collect();
        // No invalidation for another client's write precedes the reply, or that to an earlier HELLO.
        self.hold();
        self.cache.add_prefixes(&added, applied(context))?;
        self.cache.set_owner(Arc::clone(&recipient) as _);
        self.prefixes.extend(added);
        self.recipient = recipient;
        self.selection = options.selection;
        self.omits_own_writes = options.omits_own_writes;
        Ok(())
    }

    /// CLIENT CACHING.
    pub(super) fn make_exception(&mut self, choice: &str) -> Result<(), Fault> {
        let needed = match (choice, self.selection) {
            ("YES", Selection::OptIn) | ("NO", Selection::OptOut) => {
                self.has_exception = true;
                return Ok(());
            }
            ("YES", _) => "OPTIN",
            ("NO", _) => "OPTOUT",
            _ => return Err(SYNTAX.into()),
        };
        Err(format!("CLIENT CACHING {choice} is only valid when tracking is enabled in {needed} mode.").into())
    }

    pub(super) fn end_exception(&mut self) {
        self.has_exception = false;
    }

    fn hold(&mut self) {
        if !self.is_held {
            self.is_held = true;
            self.cache.hold();
        }
    }

    /// Announces the keys that a request may change before its reply, so that the client reads its own writes.
    ///
    /// A library that `may_await_invalidations` learns of its attempts at locks only if they succeed. Otherwise each
    /// failed attempt would wake it at once.
    pub(super) fn announce_writes(&self, action: &Action<'_>, may_await_invalidations: bool) {
        if self.omits_own_writes || self.redirect_id() > 0 || self.selection == Selection::Prefixes {
            return;
        }
        for call in action.calls().filter(|call| call.command.has(WRITE)) {
            if may_await_invalidations && may_try_lock(call) {
                continue;
            }
            if matches!(call.command.name, "flushall" | "flushdb") {
                self.cache.flush();
            }
            Description::of(call.command).for_each_key(&call.args, &mut |key| self.cache.announce_now(key));
        }
    }

    /// Notes a request before it is dispatched. A script counts as a read of the keys that it declares.
    pub(super) fn note(&mut self, action: &Action<'_>, context: &Context<'_>) {
        let is_cached = match self.selection {
            Selection::Reads | Selection::Prefixes => true,
            Selection::OptIn => self.has_exception,
            Selection::OptOut => !self.has_exception,
        };
        for call in action.calls() {
            let command = call.command;
            let reads = command.has(SCRIPT) || (command.has(READ) && !command.has(WRITE));
            if command.has(WRITE) && self.omits_own_writes {
                self.hold();
                // As in Redis: the client cannot tell which keys these remove.
                if matches!(command.name, "flushall" | "flushdb") {
                    self.cache.flush();
                }
            }
            if !(reads && is_cached) {
                continue;
            }
            self.hold();
            if self.selection != Selection::Prefixes {
                let applied = applied(context);
                Description::of(command).for_each_key(&call.args, &mut |key| self.cache.remember(key, applied));
            }
        }
    }

    pub(super) fn before_requests(&self, client: &mut ConnectedClient) {
        if self.is_held && self.omits_own_writes {
            client.pipeline.collect_own_entries();
        }
    }

    /// Waits for the replies that invalidations must not overtake.
    pub(super) fn after_requests(
        &mut self,
        client: &mut ConnectedClient,
        remote: &mut dyn Forwarding,
    ) -> Result<(), Closed> {
        if !self.is_held {
            return Ok(());
        }
        client.settle(remote)?;
        client.pipeline.wait_for_replies()?;
        self.is_held = false;
        self.cache.release(&client.pipeline.take_own_entries());
        Ok(())
    }

    pub(super) fn flush(&self) {
        self.cache.flush();
    }

    pub(super) fn flush_unknown(&self) {
        self.cache.flush_unknown();
    }

    /// Ends it with its connection. Another one that got the invalidations would not notice that by itself.
    pub(super) fn disconnect(self) {
        if self.redirect_id() > 0 {
            self.cache.flush();
            self.cache.release(&[]);
        }
    }

    /// Returns the id of the connection that gets the invalidations, or 0 if this one does.
    pub(super) fn redirect_id(&self) -> i64 {
        self.recipient.redirect_id().map_or(0, |id| id as i64)
    }

    /// Returns the options of a CLIENT TRACKING ON that gives this state, except for REDIRECT.
    pub(super) fn options(&self) -> Vec<&[u8]> {
        let mut options: Vec<&[u8]> = match self.selection {
            Selection::Reads => Vec::new(),
            Selection::OptIn => vec![b"OPTIN"],
            Selection::OptOut => vec![b"OPTOUT"],
            Selection::Prefixes => vec![b"BCAST"],
        };
        if self.omits_own_writes {
            options.push(b"NOLOOP");
        }
        for prefix in &self.prefixes {
            options.extend([&b"PREFIX"[..], &prefix[..]]);
        }
        options
    }

    /// CLIENT TRACKINGINFO.
    pub(super) fn describe(tracking: Option<&Tracking>) -> Reply<'static> {
        let flags = tracking.map_or(vec!["off"], Tracking::flags);
        let prefixes = tracking.iter().flat_map(|tracking| &tracking.prefixes);
        Reply::fields([
            ("flags", Reply::Set(flags.into_iter().map(Reply::bytes).collect())),
            ("redirect", Reply::Int(tracking.map_or(-1, Tracking::redirect_id))),
            ("prefixes", Reply::Array(prefixes.map(Reply::bytes).collect())),
        ])
    }

    fn flags(&self) -> Vec<&'static str> {
        let flags = [
            ("on", true),
            ("bcast", self.selection == Selection::Prefixes),
            ("optin", self.selection == Selection::OptIn),
            ("caching-yes", self.selection == Selection::OptIn && self.has_exception),
            ("optout", self.selection == Selection::OptOut),
            ("caching-no", self.selection == Selection::OptOut && self.has_exception),
            ("noloop", self.omits_own_writes),
            ("broken_redirect", self.recipient.target().is_none()),
        ];
        flags.into_iter().filter_map(|(flag, is_set)| is_set.then_some(flag)).collect()
    }
}
