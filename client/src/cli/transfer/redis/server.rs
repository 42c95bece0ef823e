//! The connection to a Redis that is copied, and what it tells about itself.

use crate::cli::transfer::record::Bytes;
use crate::cli::transfer::resp::{Reply, RespConnection};
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;

/// Why a key was not read.
pub(super) enum ReadError {
    /// It has vanished, or has changed its type.
    Changed,
    /// It cannot be copied, for this reason.
    Unreadable(String),
    Stop(Stop),
}

impl From<Stop> for ReadError {
    fn from(stop: Stop) -> ReadError {
        ReadError::Stop(stop)
    }
}

/// The reply to INFO. It is empty if the user may not ask.
pub(super) struct Info(String);

impl Info {
    pub(super) fn field(&self, name: &str) -> Option<&str> {
        self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
    }

    /// Whether a hash has fields that expire, which Redis 7.4 and Valkey 9 count for each database.
    pub(super) fn has_field_ttls(&self) -> bool {
        let databases = self.0.lines().filter(|line| line.starts_with("db"));
        let mut counts = databases.flat_map(|line| line.split(',')).filter_map(|count| count.split_once('='));
        counts.any(|(name, count)| matches!(name, "subexpiry" | "keys_with_volatile_items") && count != "0")
    }
}

/// Converts the reply to PTTL; `None` if the key is absent.
pub(super) fn ttl(reply: &Reply) -> Option<Option<u64>> {
    match reply.int()? {
        -1 => Some(None),
        ms => u64::try_from(ms).ok().map(|ms| Some(ms.max(1))),
    }
}

/// Converts the reply of SCAN and its relatives into the next cursor and the strings.
pub(super) fn scan_page(reply: Reply) -> Option<(Bytes, Vec<Bytes>)> {
    let [cursor, strings] = reply.array()?.try_into().ok()?;
    cursor.bytes().zip(strings.strings())
}

pub(super) struct Server<'a> {
    source: &'a Source,
    connection: RespConnection,
    selected: u32,
}

impl<'a> Server<'a> {
    pub(super) fn connect(source: &'a Source) -> Result<Server<'a>, Stop> {
        let mut connection = RespConnection::new(source.connect().map_err(|error| source.unreachable(&error))?);
        // A PING goes first, so that no password is sent to a server of another kind.
        let greeting = connection.call(&[b"PING"]).map_err(|error| source.unreachable(&error))?;
        let mut server = Server { source, connection, selected: 0 };
        let Some(password) = &source.password else {
            return match greeting {
                Reply::Error(error) if error.starts_with("NOAUTH") => Err(Stop::denied(
                    "the source needs a password: give it in --from-password-file or in APEXKV_FROM_PASSWORD",
                )),
                _ => Ok(server),
            };
        };
        let mut login: Vec<&[u8]> = vec![b"AUTH"];
        login.extend(source.user.as_deref());
        login.push(password);
        match server.call(&login)? {
            // Some errors quote the arguments.
            Reply::Error(error)
                if error.contains(&*String::from_utf8_lossy(password)) || error.contains("args beginning") =>
            {
                Err(Stop::denied("the source refused the login"))
            }
            Reply::Error(error) => Err(Stop::denied(format!("the source refused the login: {error}"))),
            _ => Ok(server),
        }
    }

    pub(super) fn send(&mut self, commands: &[u8]) -> Result<(), Stop> {
        self.connection.send(commands).map_err(|error| self.source.lost(&error))
    }

    pub(super) fn receive(&mut self) -> Result<Reply, Stop> {
        self.connection.receive().map_err(|error| self.source.lost(&error))
    }

    fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        self.connection.call(args).map_err(|error| self.source.lost(&error))
    }

    /// Runs a command without which nothing can be copied.
    pub(super) fn require(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        match self.call(args)? {
            Reply::Error(error) => Err(refused(args[0], &error)),
            reply => Ok(reply),
        }
    }

    pub(super) fn malformed(&self) -> Stop {
        Stop::failed(format!("the source {} has sent a reply that Redis does not send", self.source.address))
    }

    /// Runs a command that reads a key, and converts its reply.
    pub(super) fn read<T>(&mut self, args: &[&[u8]], convert: impl FnOnce(Reply) -> Option<T>) -> Result<T, ReadError> {
        match self.call(args)? {
            Reply::Error(error)
                if ["WRONGTYPE", "NOGROUP", "ERR no such key"].iter().any(|start| error.starts_with(start)) =>
            {
                Err(ReadError::Changed)
            }
            // The user may not read this key, as opposed to running this command.
            Reply::Error(error) if error.starts_with("NOPERM") && error.contains("access") => {
                Err(ReadError::Unreadable(error))
            }
            Reply::Error(error) => Err(refused(args[0], &error).into()),
            reply => convert(reply).ok_or_else(|| self.malformed().into()),
        }
    }

    pub(super) fn ttl(&mut self, key: &[u8]) -> Result<Option<u64>, ReadError> {
        ttl(&self.read(&[b"PTTL", key], Some)?).ok_or(ReadError::Changed)
    }

    pub(super) fn info(&mut self) -> Result<Info, Stop> {
        let text = self.call(&[b"INFO"])?.bytes().unwrap_or_default();
        Ok(Info(String::from_utf8_lossy(&text).into_owned()))
    }

    /// Refuses a server that does not have all keys.
    pub(super) fn check_mode(&mut self, info: &Info, accepts_shard: bool) -> Result<(), Stop> {
        // Every user may send HELLO, but Redis 5 does not have it.
        let mode = self.call(&[b"HELLO", b"2"])?.take("mode");
        // Copying a cluster onto itself would destroy its large collections.
        if info.field("apexkv_version").is_some() {
            return Err(Stop::usage(
                "the source is an ApexKV node: pipe `apexkv-client export` to `apexkv-client import -`",
            ));
        }
        let reason = match mode.text().or(info.field("redis_mode")).or(info.field("server_mode")) {
            Some("sentinel") => {
                "the source is a Sentinel, which has no keys: name the master, which `redis-cli sentinel masters` shows"
            }
            Some("cluster") if !accepts_shard => {
                "the source is a node of a Redis Cluster, and has only some of its keys: import from each master, with \
                 --one-shard"
            }
            _ => return Ok(()),
        };
        Err(Stop::usage(reason))
    }

    pub(super) fn select(&mut self, number: u32) -> Result<(), Stop> {
        if number != self.selected {
            self.require(&[b"SELECT", number.to_string().as_bytes()])?;
            self.selected = number;
        }
        Ok(())
    }

    /// Returns the databases to copy, each with its number of keys; 0 if that is unknown.
    pub(super) fn databases(&mut self) -> Result<Vec<(u32, u64)>, Stop> {
        let mut databases = Vec::new();
        for number in self.source.database.map_or(0..=u32::MAX, |number| number..=number) {
            match self.select(number) {
                Ok(()) => {}
                Err(stop) if self.source.database.is_some() => return Err(stop),
                // There are no further databases. Redis says so only in the text of its error.
                Err(stop)
                    if ["out of range", "not allowed in cluster", "unknown command"]
                        .iter()
                        .any(|end| stop.message.contains(end)) =>
                {
                    break;
                }
                Err(stop) => {
                    return Err(Stop {
                        message: format!("{}; to copy only one database, name it in the URL", stop.message),
                        ..stop
                    });
                }
            }
            let keys = self.call(&[b"DBSIZE"])?.int();
            let is_empty = match keys {
                Some(keys) => keys == 0,
                None => scan_page(self.require(&[b"SCAN", b"0"])?)
                    .is_some_and(|(cursor, keys)| cursor == b"0" && keys.is_empty()),
            };
            if !is_empty {
                databases.push((number, keys.unwrap_or(0).unsigned_abs()));
            }
        }
        Ok(databases)
    }
}

fn refused(command: &[u8], error: &str) -> Stop {
    Stop::from_reply(&format!("the source refused {}", String::from_utf8_lossy(command)), error)
}
