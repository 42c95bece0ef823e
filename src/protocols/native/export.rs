//! Exports: the keys that a user may read, from one state, as JSON lines. An export belongs to one connection, whose
//! thread reads the values and writes the text. It goes on if the node loses its leadership.

use crate::connection::client::ConnectedClient;
use crate::dispatch::admin::pin_state;
use crate::dispatch::backup::{IDLE_MAX, RATE_MIN, TIME_MIN};
use crate::protocols::export::{self, ExportReader};
use crate::replica::permissions::Permissions;
use crate::runtime::grants::step::{self, Step};
use crate::runtime::memory::Claim;
use crate::service::budgets::export_slots::{ExportSlot, Exporter};
use crate::service::fault::Fault;
use crate::service::limits::{EXPORT_UNDO_BYTES_MIN, EXPORT_UNDO_SHARE};
use crate::service::replies::reply::Reply;
use crate::service::replies::reply_queue::Closed;
use crate::service::users::identity::DEFAULT;
use crate::storage::files::reserved::DATABASE_COUNT;
use crate::storage::index::pinned::PinnedIndex;
use apexkv_client::protocol::BACKUP_PART_BYTES;
use apexkv_client::text::escape;
use apexkv_client::user::Need;
use std::time::{Duration, Instant};

/// What a client asks of its export.
#[derive(Debug)]
pub(super) enum ExportRequest {
    Open { prefix: Vec<u8> },
    Next,
    Keep,
}

pub(super) struct OpenExport {
    reader: ExportReader,
    /// The prefixes that the user must still be allowed to read.
    prefixes: Vec<Vec<u8>>,
    /// The only database of the export, if its user is confined.
    database: Option<u8>,
    /// Text that is not sent yet, from `unsent_from` on. A line may be longer than a response.
    text: Vec<u8>,
    unsent_from: usize,
    used: Instant,
    deadline: Instant,
    _slot: ExportSlot,
}

impl OpenExport {
    pub(super) fn is_abandoned(&self) -> bool {
        self.used.elapsed() > IDLE_MAX || Instant::now() > self.deadline
    }

    /// Returns the next chunk, and whether more follow.
    fn chunk(&mut self) -> Result<(Vec<u8>, bool), Fault> {
        if self.unsent_from == self.text.len() {
            self.text = Vec::new();
            self.unsent_from = 0;
            self.reader.read(&mut self.text, BACKUP_PART_BYTES)?;
        }
        let unsent = &self.text[self.unsent_from..];
        let text = &unsent[..unsent.len().min(2 * BACKUP_PART_BYTES)];
        let has_more = text.len() < unsent.len() || !self.reader.is_finished;
        self.unsent_from += text.len();
        self.deadline += Duration::from_millis(text.len() as u64 * 1000 / RATE_MIN);
        Ok(([&[u8::from(has_more)], &self.reader.keys.to_le_bytes()[..], text].concat(), has_more))
    }
}

/// Returns what the user may read of the keys with `prefix`, as prefixes that are ascending and disjoint.
fn readable<'a>(permissions: &'a Permissions, prefix: &'a [u8]) -> Vec<&'a [u8]> {
    let user = if let Permissions::User(record) = permissions { record.user.as_ref() } else { None };
    let granted = user.into_iter().flat_map(|user| &user.grants).map(|grant| &grant.prefix[..]);
    let mut prefixes: Vec<&[u8]> = granted.filter(|granted| granted.starts_with(prefix)).chain([prefix]).collect();
    prefixes.retain(|prefix| permissions.include(Need::ReadAll(prefix)));
    prefixes.sort_unstable();
    prefixes.dedup_by(|later, earlier| later.starts_with(earlier));
    prefixes
}

pub(super) fn run(
    current: &mut Option<Box<OpenExport>>,
    client: &mut ConnectedClient,
    request: ExportRequest,
    timeout_ms: u32,
) -> Result<Result<Reply<'static>, Fault>, Closed> {
    let export = current.take();
    if let ExportRequest::Open { prefix } = &request {
        drop(export);
        // The barrier of a backup: afterwards this node has applied all acknowledged writes, including those of users.
        return Ok(match pin_state(&mut client.pipeline, timeout_ms)? {
            Ok(_pinned) => open(current, client, prefix),
            Err(fault) => Err(fault),
        });
    }
    let Some(mut export) = export.filter(|export| Instant::now() <= export.deadline) else {
        return Ok(Err(
            "no export is open on this connection: it was read to the end, or too slowly; start another".into()
        ));
    };
    let access = client.session.caller.access();
    let permissions = export.database.map_or(&*access, |database| access.in_database(database));
    if !export.prefixes.iter().all(|prefix| permissions.include(Need::ReadAll(prefix))) {
        return Ok(Err(client.session.caller.principal().denial()));
    }
    let chunk = if matches!(request, ExportRequest::Keep) { Ok((Vec::new(), true)) } else { export.chunk() };
    export.used = Instant::now();
    let (reply, has_more) = match chunk {
        Ok(chunk) => chunk,
        Err(fault) => return Ok(Err(fault)),
    };
    if has_more {
        *current = Some(export);
    }
    Ok(Ok(Reply::Bytes(reply.into())))
}

fn open(
    current: &mut Option<Box<OpenExport>>,
    client: &ConnectedClient,
    prefix: &[u8],
) -> Result<Reply<'static>, Fault> {
    let node = &client.host.node;
    let access = client.session.caller.access();
    let permissions = access.at_home();
    let database = access.confinement();
    let (attached, maker) = node.attached.get().zip(node.backups.maker.get()).ok_or(Fault::NO_LEADER)?;
    let prefixes = readable(permissions, prefix);
    if prefixes.is_empty() {
        return Err(client.session.caller.principal().denial());
    }
    let _step = Step::begin();
    // Each prefix gets a start and an end in each database.
    let range_bytes = 2 * usize::from(DATABASE_COUNT) * prefixes.iter().map(|prefix| prefix.len()).sum::<usize>();
    step::cover(Claim::Request, range_bytes, node.shared.limits.longer_timeout())?;
    let owner = if permissions.include(Need::Admin) {
        Exporter::Admin
    } else {
        Exporter::User(client.session.caller.principal().identity.name().unwrap_or(DEFAULT).to_owned())
    };
    let slot = node.shared.exports.take(owner)?;
    let values = attached.values.clone();
    let undo_bytes = EXPORT_UNDO_BYTES_MIN.max(values.store.index_bytes() / EXPORT_UNDO_SHARE);
    // The time is read first, so that no TTL is too short.
    let now = values.time.sample();
    let index = PinnedIndex::new(&values.store, prefix, undo_bytes);
    let is_restricted = prefixes != [prefix] || database.is_some();
    let mut reply = index.index.to_le_bytes().to_vec();
    let mut text = Vec::new();
    export::header(&mut text, maker.cluster(), index.index, prefix, is_restricted);
    if is_restricted {
        // This depends only on the user's own record, so it tells nothing about the other keys, not even whether there
        // are any.
        let quoted: Vec<_> = prefixes.iter().map(|prefix| format!("'{}'", escape(prefix))).collect();
        reply.extend(quoted.join(", ").bytes());
        reply.extend(database.map_or(String::new(), |database| format!(" in database {database}")).bytes());
    }
    let reader = ExportReader::new(index, values, now, &prefixes, database);
    let used = Instant::now();
    let prefixes = prefixes.into_iter().map(<[u8]>::to_vec).collect();
    *current = Some(Box::new(OpenExport {
        reader,
        prefixes,
        database,
        text,
        unsent_from: 0,
        used,
        deadline: used + TIME_MIN,
        _slot: slot,
    }));
    Ok(Reply::Bytes(reply.into()))
}
