//! A connection to one side. After a failure it comes back only to the same run of a Redis, or to the same cluster.

use crate::cli::exit::Exit;
use crate::cli::transfer::moving::marker::{self, FoundMarker, is_marker};
use crate::cli::transfer::moving::scope::{Database, Scope};
use crate::cli::transfer::moving::side::Side;
use crate::cli::transfer::record::{Bytes, DATABASES};
use crate::cli::transfer::redis::cursor::{Cursor, next_count, scan_page};
use crate::cli::transfer::redis::info::Info;
use crate::cli::transfer::redis::server::{Server, refused};
use crate::cli::transfer::redis::{Copier, prefix_pattern};
use crate::cli::transfer::resp::{Reply, encode};
use crate::cli::transfer::role::Role;
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use crate::cli::transfer::target::is_transient;
use std::borrow::Cow;
use std::collections::BTreeSet;
use std::thread;
use std::time::{Duration, Instant};

const RETRY_PAUSE: Duration = Duration::from_millis(100);
const FIRST_SCAN_COUNT: usize = 128;

pub(in crate::cli::transfer::moving) struct Link {
    pub(super) side: Side,
    server: Option<Server<'static>>,
    pub(super) identity: String,
    /// Without a `run_id`, the identity is the address, and a restart goes unnoticed.
    pub(super) has_run_id: bool,
    pub(super) is_before_redis_7: bool,
    /// A URL may name a node of another ApexKV cluster.
    pub(super) is_apexkv: bool,
    /// Whether the side has stayed away for too long.
    pub(super) is_gone: bool,
}

/// The position of a SCAN.
pub(super) struct Scan {
    database: u32,
    pattern: Bytes,
    count: usize,
    cursor: Option<Cursor>,
}

impl Scan {
    pub(super) fn new(database: u32, prefix: &[u8]) -> Scan {
        Scan { database, pattern: prefix_pattern(prefix), count: FIRST_SCAN_COUNT, cursor: Some(Cursor::new()) }
    }
}

/// Also returns the server's identity.
fn dial(side: &Side) -> Result<(Server<'static>, Info, String), Stop> {
    let (server, info) = Server::connect(Cow::Owned(side.locate()?))?;
    if let Err(error) = &info.0 {
        return Err(refused(server.role(), b"INFO", &format!("{error}; a move needs INFO, while `import` does not")));
    }
    let identity = side.cluster_id().or(info.field("run_id")).unwrap_or(&server.source.address).to_owned();
    Ok((server, info, identity))
}

pub(super) fn read_info(server: &mut Server<'_>, section: &str) -> Result<Info, Stop> {
    let text = server.require(&[b"INFO", section.as_bytes()])?.bytes().unwrap_or_default();
    Ok(Info(Ok(String::from_utf8_lossy(&text).into_owned())))
}

/// Reads a reply. An error that goes away by itself fails, so that the command is repeated.
pub(super) fn receive(server: &mut Server<'_>, command: &[u8]) -> Result<Reply, Stop> {
    match server.receive()? {
        Reply::Error(error) if is_transient(&error) => Err(refused(server.role(), command, &error)),
        reply => Ok(reply),
    }
}

impl Link {
    pub(in crate::cli::transfer::moving) fn open(side: &Side) -> Result<Link, Stop> {
        let (mut server, info, identity) = dial(side)?;
        let is_apexkv = info.field("apexkv_version").is_some();
        if !is_apexkv {
            server.check_mode(&info, false).map_err(|stop| Stop::failed(stop.message))?;
        }
        let major = info.field("redis_version").and_then(|text| text.split('.').next()?.parse::<u32>().ok());
        Ok(Link {
            side: side.clone(),
            server: Some(server),
            identity,
            has_run_id: info.field("run_id").is_some(),
            is_before_redis_7: major.is_some_and(|major| major < 7),
            is_apexkv,
            is_gone: false,
        })
    }

    /// Runs `work` once. After an error, replies may be unread, so the connection is closed.
    pub(super) fn once<T>(&mut self, work: impl FnOnce(&mut Server<'static>) -> Result<T, Stop>) -> Result<T, Stop> {
        let mut server = match self.server.take() {
            Some(server) => server,
            None => match dial(&self.side)? {
                (server, _, identity) if identity == self.identity => server,
                _ => return Err(self.side.replaced()),
            },
        };
        let result = work(&mut server)?;
        self.server = Some(server);
        Ok(result)
    }

    /// Repeats `work` while the side is unavailable.
    pub(super) fn retry<T>(
        &mut self,
        mut work: impl FnMut(&mut Server<'static>) -> Result<T, Stop>,
    ) -> Result<T, Stop> {
        let began = Instant::now();
        loop {
            match self.once(&mut work) {
                Err(stop) if stop.exit == Exit::Unavailable => {
                    self.is_gone |= began.elapsed() >= self.side.patience();
                    if self.is_gone {
                        return Err(stop);
                    }
                }
                result => return result,
            }
            thread::sleep(RETRY_PAUSE);
        }
    }

    /// Makes the next command find the leader again.
    pub(super) fn disconnect(&mut self) {
        self.server = None;
    }

    /// Runs a command that is safe to repeat. The reply may be an error.
    pub(super) fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        let mut command = Vec::new();
        encode(&mut command, args);
        self.retry(|server| {
            server.send(&command)?;
            receive(server, args[0])
        })
    }

    /// Like [`Link::call`], but fails on an error.
    pub(super) fn require(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        self.retry(|server| server.require(args))
    }

    /// Runs `command` with each key as its last argument, in one round trip. Replies may be errors.
    pub(super) fn call_each(
        &mut self,
        database: u32,
        command: &[&[u8]],
        keys: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Reply>, Stop> {
        let mut commands = Vec::new();
        for key in keys {
            encode(&mut commands, &[command, &[key.as_ref()]].concat());
        }
        self.retry(|server| {
            server.select(database)?;
            server.send(&commands)?;
            keys.iter().map(|_| receive(server, command[0])).collect()
        })
    }

    /// Like [`Link::call_each`], but fails on an error.
    pub(in crate::cli::transfer::moving) fn require_each(
        &mut self,
        database: u32,
        command: &[u8],
        keys: &[impl AsRef<[u8]>],
    ) -> Result<Vec<Reply>, Stop> {
        let replies = self.call_each(database, &[command], keys)?;
        match replies.iter().find_map(Reply::error) {
            Some(error) => Err(refused(self.side.role, command, error)),
            None => Ok(replies),
        }
    }

    pub(super) fn get(&mut self, database: u32, key: &[u8]) -> Result<Option<Bytes>, Stop> {
        Ok(self.require_each(database, b"GET", &[key])?.pop().and_then(Reply::bytes))
    }

    /// Returns those of the keys that do not exist.
    pub(super) fn absent(&mut self, database: u32, keys: Vec<Bytes>) -> Result<Vec<Bytes>, Stop> {
        // ApexKV refuses the empty name, which a Redis may have.
        let (mut absent, keys): (Vec<_>, Vec<_>) = keys.into_iter().partition(|key| self.is_apexkv && key.is_empty());
        let counts = self.require_each(database, b"EXISTS", &keys)?;
        absent.extend(keys.into_iter().zip(counts).filter(|(_, count)| count.int() == Some(0)).map(|(key, _)| key));
        Ok(absent)
    }

    pub(super) fn info(&mut self, section: &str) -> Result<Info, Stop> {
        self.retry(|server| read_info(server, section))
    }

    /// Returns the section of INFO that an ApexKV node has for moves.
    pub(in crate::cli::transfer::moving) fn move_info(&mut self) -> Result<Info, Stop> {
        let info = self.info("move")?;
        if info.field("applied_index").is_none() {
            return Err(Stop::failed(format!(
                "{} runs a release before 0.4.0: upgrade its nodes, or use `import`",
                self.side
            )));
        }
        Ok(info)
    }

    /// Returns the value of a setting, or the error with which the server refuses to tell.
    pub(super) fn setting(&mut self, name: &str) -> Result<Result<String, String>, Stop> {
        Ok(match self.call(&[b"CONFIG", b"GET", name.as_bytes()])? {
            Reply::Error(error) => Err(format!("it refuses CONFIG GET ({})", error.trim_end())),
            mut reply => reply.take(name).text().map(str::to_owned).ok_or_else(|| format!("it has no setting {name}")),
        })
    }

    /// Returns the databases of the scope that may have keys on this side.
    pub(super) fn databases(&mut self, scope: &Scope) -> Result<Vec<Database>, Stop> {
        if let Some(database) = scope.database {
            return Ok(vec![database]);
        }
        let unlisted = format!("{} does not list its databases in INFO: name one in the URL", self.side);
        let mut numbers = self.info("keyspace")?.databases().ok_or(Stop::failed(unlisted))?;
        // A Redis may have databases that the cluster cannot have. A move back leaves them alone.
        numbers.retain(|number| *number > 0 && (self.side.role == Role::Source || *number < DATABASES.into()));
        Ok([0].into_iter().chain(numbers).map(|number| Database { source: number, target: number }).collect())
    }

    fn own_number(&self, database: Database) -> u32 {
        if self.side.role == Role::Target { database.target } else { database.source }
    }

    /// Returns the next names, without markers, or `None` at the end. A page may be empty.
    pub(super) fn next_names(&mut self, scan: &mut Scan) -> Result<Option<Vec<Bytes>>, Stop> {
        let mut page = self.next_page(scan)?;
        if let Some(names) = &mut page {
            names.retain(|name| !is_marker(name));
        }
        Ok(page)
    }

    fn next_page(&mut self, scan: &mut Scan) -> Result<Option<Vec<Bytes>>, Stop> {
        let Some(mut cursor) = scan.cursor.take() else { return Ok(None) };
        let count = scan.count.to_string();
        self.retry(|server| {
            server.select(scan.database)?;
            let page = server.require(&[b"SCAN", &cursor.text, b"MATCH", &scan.pattern, b"COUNT", count.as_bytes()])?;
            let (next, names) = scan_page(page).ok_or_else(|| server.malformed(b"SCAN"))?;
            if cursor.advance(server.role(), next, names.iter())? {
                scan.cursor = Some(std::mem::replace(&mut cursor, Cursor::new()));
            }
            scan.count = next_count(scan.count, names.iter().map(Vec::len).sum(), server.piece_bytes);
            Ok(Some(names))
        })
    }

    /// Finds all markers, or those within the scope if the server refuses to show more.
    pub(super) fn markers(&mut self, scope: &Scope) -> Result<Vec<FoundMarker>, Stop> {
        match self.markers_in(&Scope::everything(), scope) {
            Err(stop) if stop.exit != Exit::Unavailable => self.markers_in(scope, scope),
            result => result,
        }
    }

    fn markers_in(&mut self, searched: &Scope, own: &Scope) -> Result<Vec<FoundMarker>, Stop> {
        let own_database = own.database.map(|database| self.own_number(database));
        let mut numbers = BTreeSet::from_iter(own_database);
        numbers.extend(self.databases(searched)?.into_iter().map(|database| self.own_number(database)));
        let mut markers = Vec::new();
        for number in numbers {
            let mut scan = Scan { pattern: marker::key(&prefix_pattern(&searched.prefix)), ..Scan::new(number, b"") };
            while let Some(keys) = self.next_page(&mut scan)? {
                for key in keys.into_iter().filter(|key| is_marker(key)) {
                    let value = self.get(number, &key)?;
                    markers.extend(value.map(|value| FoundMarker::new(number, key, &value, &own.prefix, own_database)));
                }
            }
        }
        Ok(markers)
    }

    /// Counts the keys of the scope, and stops once it has found `enough`.
    pub(super) fn count_keys(&mut self, scope: &Scope, enough: u64) -> Result<u64, Stop> {
        let mut count = 0;
        for database in self.databases(scope)? {
            let mut scan = Scan::new(self.own_number(database), &scope.prefix);
            while count < enough
                && let Some(names) = self.next_names(&mut scan)?
            {
                count += names.len() as u64;
            }
        }
        Ok(count)
    }

    pub(in crate::cli::transfer::moving) fn has_keys(&mut self, scope: &Scope) -> Result<bool, Stop> {
        Ok(self.count_keys(scope, 1)? > 0)
    }

    /// Returns the number of keys in one database, or in all.
    pub(super) fn size(&mut self, database: Option<Database>) -> Result<u64, Stop> {
        let wanted = database.map(|database| format!("db{}", self.own_number(database)));
        let count = |line: &str| {
            let (name, counts) = line.split_once(":keys=")?;
            let count = counts.split(',').next()?.parse::<u64>().ok()?;
            wanted.as_ref().is_none_or(|wanted| wanted == name).then_some(count)
        };
        Ok(self.info("keyspace")?.lines().filter_map(count).fold(0, u64::saturating_add))
    }

    /// Returns the number of keys in the scope, if that needs no scan.
    pub(super) fn scope_size(&mut self, scope: &Scope) -> Result<Option<u64>, Stop> {
        if scope.prefix.is_empty() { self.size(scope.database).map(Some) } else { Ok(None) }
    }

    /// Passes those of the keys that exist to `sink`. The records name no database.
    pub(in crate::cli::transfer::moving) fn read_keys(
        &mut self,
        database: u32,
        names: Vec<Bytes>,
        sink: &mut dyn Sink,
    ) -> Result<(), Stop> {
        self.once(|server| {
            server.select(database)?;
            Copier { server, sink, number: database, target: 0 }.copy_keys(names)
        })
    }
}
