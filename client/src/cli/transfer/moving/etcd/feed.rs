//! The names of changed keys, from a watch. The mover reads it between its other calls.
//!
//! Each revision of etcd has an event, so a watch of all keys tells how far it has come. Older releases of etcd answer a
//! progress request too early. The revisions of ApexKV have gaps, and its progress replies are exact.

use super::link::Link;
use crate::cli::transfer::etcd::grpc::{CallError, Channel};
use crate::cli::transfer::etcd::messages::{WatchCreateRequest, WatchRequest, WatchResponse};
use crate::cli::transfer::etcd::pages::prefix_range;
use crate::cli::transfer::moving::changes::Changes;
use crate::cli::transfer::moving::mover::Setback;
use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::socket::{describe, invalid};
use crate::cli::transfer::stop::Stop;
use prost::Message;

/// A reply has the events of up to 1,000 revisions, with their values.
const REPLY_BYTES_MAX: usize = 128 << 20;

pub(super) struct Feed {
    channel: Channel,
    stream: u32,
    prefix: Bytes,
    asks_for_progress: bool,
    is_progress_due: bool,
    /// The revision up to which all changes are announced.
    pub(super) position: i64,
    pub(super) changes: Changes,
}

fn broken(error: CallError) -> Setback {
    let reason = match error {
        CallError::Io(error) => describe(&error),
        CallError::TooLarge => "too much has changed at once".to_owned(),
        CallError::Status(_, message) => message,
    };
    Setback::NewPass(format!("the watch of the source has ended: {reason}"))
}

impl Feed {
    /// Watches for the changes after the source's present revision.
    pub(super) fn open(source: &mut Link, prefix: &[u8]) -> Result<Feed, Setback> {
        let position = source.revision()?;
        let range = prefix_range(if source.is_apexkv { prefix } else { b"" });
        let create = WatchCreateRequest { key: range.key, range_end: range.range_end, start_revision: position + 1 };
        let request = WatchRequest { create: Some(create), progress: None };
        let (channel, stream) =
            source.session.open_stream("/etcdserverpb.Watch/Watch", &request, REPLY_BYTES_MAX).map_err(broken)?;
        let mut feed = Feed {
            channel,
            stream,
            prefix: prefix.to_vec(),
            asks_for_progress: source.is_apexkv,
            is_progress_due: false,
            position,
            changes: Changes::default(),
        };
        let created = feed.receive()?;
        if created.canceled {
            let reason = created.cancel_reason;
            return Err(Stop::failed(format!(
                "the source refused a watch: {reason}; following needs a user who may read all keys"
            ))
            .into());
        }
        Ok(feed)
    }

    fn receive(&mut self) -> Result<WatchResponse, Setback> {
        let reply = self.channel.next_reply(self.stream).map_err(broken)?;
        WatchResponse::decode(&reply[..]).map_err(|error| broken(invalid(error.to_string()).into()))
    }

    /// Reads the changes up to at least `revision`, which the source has reached.
    pub(super) fn catch_up(&mut self, revision: i64) -> Result<(), Setback> {
        while self.position < revision {
            if self.asks_for_progress && !self.is_progress_due {
                let request = WatchRequest { create: None, progress: Some(()) };
                self.channel.send(self.stream, &request.encode_to_vec(), false).map_err(broken)?;
                self.is_progress_due = true;
            }
            let reply = self.receive()?;
            if reply.canceled {
                return Err(Setback::NewPass(
                    "the source has cancelled the watch, as it does after a compaction".to_owned(),
                ));
            }
            if reply.events.is_empty() && self.is_progress_due {
                self.is_progress_due = false;
                self.position = self.position.max(reply.header.map_or(0, |header| header.revision));
            }
            for pair in reply.events.into_iter().filter_map(|event| event.kv) {
                self.position = self.position.max(pair.mod_revision);
                if pair.key.starts_with(&self.prefix) {
                    self.changes.add(pair.key).map_err(Setback::NewPass)?;
                }
            }
        }
        Ok(())
    }
}
