//! Drives one benchmark connection through the library's blocking [`Client`], as an application would.

use super::keys::{KeyPicker, Rng};
use super::load::{RequestGenerator, RequestKind};
use super::options::{BenchOptions, ClientKind};
use super::progress::ResponseCounter;
use super::schedule::Window;
use super::stats::BenchStats;
use crate::cli::cluster::ConnectionOptions;
use crate::cli::exit::CliError;
use apexkv_client::protocol::{REQUEST_HEADER, Status};
use apexkv_client::{Client, Error};
use std::sync::mpsc::{Receiver, Sender};
use std::time::Instant;

pub(crate) struct BlockingWorker<'a> {
    client: Client,
    options: &'a BenchOptions,
    load: RequestGenerator,
    number: u32,
    responses: &'a ResponseCounter,
}

impl<'a> BlockingWorker<'a> {
    pub(crate) fn new(
        cluster: &ConnectionOptions,
        options: &'a BenchOptions,
        load: RequestGenerator,
        number: u32,
        responses: &'a ResponseCounter,
    ) -> Result<BlockingWorker<'a>, Error> {
        let client = cluster.settings().exactly_once(options.client == ClientKind::ExactlyOnce).build()?;
        Ok(BlockingWorker { client, options, load, number, responses })
    }

    /// Connects, drops `ready`, waits to receive the window, and sends one request after another until the window ends.
    pub(crate) fn run(mut self, ready: Sender<()>, window: &Receiver<Window>) -> BenchStats {
        let mut stats = BenchStats::new();
        let keys = KeyPicker::new(self.options);
        let mut rng = Rng::new((u64::from(self.number) << 32) | 1);
        // Finds the leader. Ignore errors: the requests below count them.
        let _ = self.client.get(b"bench:");
        drop(ready);
        let Ok(window) = window.recv() else { return stats };
        let mut now = Instant::now();
        while now < window.end {
            let sent = now;
            let kind = self.load.next(&mut rng);
            let result = self.request(kind, keys.pick(&mut rng));
            now = Instant::now();
            self.responses.add(1);
            if now < window.begin || now >= window.end {
                continue;
            }
            match result {
                Ok(()) => stats.record(kind, Status::Ok, now - sent),
                Err(name) => stats.fail(name, 1),
            }
        }
        stats
    }

    /// Sends a request, and returns the name under which its failure is counted.
    fn request(&mut self, kind: RequestKind, number: u64) -> Result<(), &'static str> {
        let (key, value) = self.load.frame(kind, number)[REQUEST_HEADER..].split_at(self.options.key_size as usize);
        let name = |error| CliError::Client(error).status();
        if kind == RequestKind::Get {
            return match self.client.get(key).map_err(name)? {
                Some(_) => Ok(()),
                None => Err(Status::NotFound.name()),
            };
        }
        self.client.set(key, value).map_err(name)?;
        // Without a session the client falls back to plain writes, which must not pass for exactly-once ones.
        if self.options.client == ClientKind::ExactlyOnce && !self.client.has_session() {
            Err("no_session")
        } else {
            Ok(())
        }
    }
}
