//! One request of the browser: its parameters, what its user may read, and how much it may still read.

use crate::admin::browse::names;
use crate::admin::browse::scope::{Found, Scope};
use crate::admin::browse::text::{escape_start, unescape};
use crate::admin::http::HttpResponse;
use crate::admin::query::Query;
use crate::commands;
use crate::commands::items::tag_of;
use crate::error::Error;
use crate::keyspace::args::Args;
use crate::keyspace::collection::window::Window;
use crate::keyspace::snapshot::SnapshotView;
use crate::keyspace::txn::{Stop, Txn};
use crate::service::limits::{BROWSE_PREVIEW_BYTES, BROWSE_READ_BYTES_MAX, BROWSE_SMALL_VALUE_BYTES};
use crate::service::replies::reply::Reply;
use crate::service::replies::values::Values;
use crate::service::session::SharedState;
use crate::service::users::access::Access;
use crate::storage::files::expiry_field::to_leader_time;
use crate::storage::files::reserved::{DATABASE_COUNT, lease_in, lease_key};
use crate::storage::index::state::Located;
use crate::storage::index::subsets::Subset;
use serde_json::{Value, json};
use std::cell::Cell;

/// How often a command is tried while its collection changes.
const ATTEMPTS: usize = 4;

/// The JSON of a view, or the error response.
pub(super) type ViewResult<T = Value> = Result<T, HttpResponse>;

impl From<Error> for HttpResponse {
    fn from(error: Error) -> HttpResponse {
        HttpResponse::text(
            "500 Internal Server Error",
            format!("this node cannot read a value: {error}; open another node"),
        )
    }
}

pub(super) struct Reader<'a> {
    pub(super) values: &'a Values,
    /// `None` until this node is a member.
    pub(super) shared: Option<&'a SharedState>,
    pub(super) access: &'a Access,
    pub(super) query: &'a Query,
    /// The readable keys of the requested database.
    pub(super) keys: Scope<'a>,
    /// Bytes of values that it may still verify.
    bytes_left: Cell<usize>,
}

/// Returns a parameter that is a number, or 0 without it.
fn number(query: &Query, name: &str) -> ViewResult<u64> {
    let Some(text) = query.values(name).next() else { return Ok(0) };
    text.parse().map_err(|_| {
        HttpResponse::text("400 Bad Request", format!("`{name}` is not a number; remove it from the address"))
    })
}

impl<'a> Reader<'a> {
    pub(super) fn new(
        values: &'a Values,
        shared: Option<&'a SharedState>,
        access: &'a Access,
        query: &'a Query,
    ) -> ViewResult<Reader<'a>> {
        let Some(database) = u8::try_from(number(query, "db")?).ok().filter(|database| *database < DATABASE_COUNT)
        else {
            return Err(HttpResponse::text(
                "400 Bad Request",
                format!("`db` is not a database; choose 0 to {}", DATABASE_COUNT - 1),
            ));
        };
        let keys = Scope::new(&values.store, access.in_database(database), database);
        Ok(Reader { values, shared, access, query, keys, bytes_left: Cell::new(BROWSE_READ_BYTES_MAX) })
    }

    pub(super) fn number(&self, name: &str) -> ViewResult<u64> {
        number(self.query, name)
    }

    pub(super) fn prefix(&self) -> Vec<u8> {
        unescape(self.query.values("prefix").next().unwrap_or_default()).0
    }

    pub(super) fn reference(&self, name: &[u8]) -> String {
        names::reference(&self.keys, name)
    }

    /// Counts the readable keys of a subset in each database.
    pub(super) fn databases(&self, subset: Option<Subset>) -> Vec<u64> {
        (0..DATABASE_COUNT)
            .map(|database| {
                Scope::new(&self.values.store, self.access.in_database(database), database).with_subset(subset).count()
            })
            .collect()
    }

    /// Returns a key with its first `count` items, if it exists and is readable.
    pub(super) fn window(&self, name: &[u8], count: usize) -> ViewResult<Option<Window>> {
        if !self.keys.covers(name) {
            return Ok(None);
        }
        Ok(Window::read(self.values, &self.keys.stored_key(name), tag_of, 0..count as u64)?)
    }

    /// Runs a read command of one key, with the user's permissions. Returns `None` if it fails, or is not small.
    pub(super) fn command(&self, parts: &[&[u8]]) -> Option<Reply<'static>> {
        let command = commands::find(parts[0]).expect("the browser names known commands");
        let mut args = Args::from_parts(parts);
        args.database = self.keys.database;
        for _ in 0..ATTEMPTS {
            // A read needs no check of the feature level: it finds only what that has allowed.
            let mut view = SnapshotView::new(self.values, 0, u32::MAX, None);
            let mut txn = Txn::with_access(&mut view, self.access, self.shared?);
            txn.is_probe = true;
            match command.call(&mut txn, &args).and_then(|reply| txn.detach(reply)) {
                Err(Stop::KeyBusy(_)) => {}
                reply => return reply.ok().filter(|reply| self.spend(reply.memory())),
            }
        }
        None
    }

    /// Charges a read that verifies `bytes`. Returns false if the request cannot afford it.
    pub(super) fn spend(&self, bytes: usize) -> bool {
        let Some(left) = self.bytes_left.get().checked_sub(bytes) else { return false };
        self.bytes_left.set(left);
        true
    }

    /// Returns the start of a string, unless it is too large to read at every refresh.
    pub(super) fn preview(&self, Found { name, located }: &Found) -> ViewResult<Option<String>> {
        let length = located.value_bytes as usize;
        if located.kind().is_collection() || length > BROWSE_SMALL_VALUE_BYTES {
            return Ok(None);
        }
        if !self.spend(located.verified_bytes()) {
            return Ok(None);
        }
        let mut start = Vec::new();
        self.values.read(
            &self.keys.stored_key(name),
            located,
            0..length.min(BROWSE_PREVIEW_BYTES) as u32,
            &mut start,
        )?;
        Ok(Some(escape_start(&start, start.len() == length, BROWSE_PREVIEW_BYTES)))
    }

    /// Returns the milliseconds until a key or a lease expires: null for never, and -1 if this node has not heard the
    /// leader's time yet.
    pub(super) fn ttl_ms(&self, located: &Located) -> Value {
        let deadline = match lease_in(located.life) {
            Some(lease) => self.values.store.lookup(&lease_key(lease)).map_or(1, |lease| lease.life),
            None => to_leader_time(located.life, self.values.store.skipped()),
        };
        if deadline == 0 {
            return Value::Null;
        }
        match self.values.time.known() {
            Some(now) => json!(deadline.saturating_sub(now)),
            None => json!(-1),
        }
    }

    /// Returns what the index knows about a key. `length` is its number of items, if it is a collection.
    pub(super) fn describe(&self, name: &[u8], located: &Located, length: u64) -> Value {
        json!({
            "key": self.reference(name),
            "type": located.kind().value_type.name(),
            "size": if located.kind().is_collection() { length } else { located.value_bytes.into() },
            "version": located.version,
            "ttl_ms": self.ttl_ms(located),
            "lease": lease_in(located.life).map(|lease| format!("{lease:x}")),
        })
    }
}
