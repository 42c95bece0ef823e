//! The connection to a Redis that is copied.

use super::info::Info;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::resp::{Reply, RespConnection, encode};
use crate::cli::transfer::role::Role;
use crate::cli::transfer::source::Source;
use crate::cli::transfer::stop::Stop;
use crate::cli::transfer::target::is_transient;
use std::borrow::Cow;
use std::time::{Duration, Instant};
use std::{io, thread};

/// How long a source may load its files without progress, in multiples of `--timeout`.
const LOADING_TIMEOUTS: u32 = 12;
const LOADING_PAUSE: Duration = Duration::from_millis(100);
/// The source is asked for its evictions after so many round trips.
const EVICTION_CHECK_INTERVAL: u32 = 64;

/// Why a key was not read.
pub(in crate::cli::transfer) enum ReadError {
    /// It has vanished, or has changed its type. With the error that says so, if there is one.
    Changed(Option<String>),
    /// It cannot be copied, for this reason.
    Unreadable(String),
    Stop(Stop),
}

impl From<Stop> for ReadError {
    fn from(stop: Stop) -> ReadError {
        ReadError::Stop(stop)
    }
}

/// Converts the reply to PTTL; `None` if the key is absent.
pub(super) fn ttl(reply: &Reply) -> Option<Option<u64>> {
    match reply.int()? {
        -1 => Some(None),
        ms => u64::try_from(ms).ok().map(|ms| Some(ms.max(1))),
    }
}

pub(in crate::cli::transfer) struct Server<'a> {
    pub(in crate::cli::transfer) source: Cow<'a, Source>,
    connection: RespConnection,
    selected: u32,
    /// The last reply, if it was an error. It often tells why the connection ends.
    last_error: Option<String>,
    /// How many bytes to ask for at a time.
    pub(in crate::cli::transfer) piece_bytes: usize,
    pub(super) serves_field_ttls: bool,
    /// The keys that the source had evicted before the import, if further evictions are to stop it.
    pub(super) evicted_before: Option<u64>,
    unchecked_round_trips: u32,
    /// The commands for a script that the source has not refused yet.
    script_commands: &'static [&'static str],
    /// The error with which it has refused the last of them, until that is reported.
    pub(super) script_refusal: Option<String>,
}

impl<'a> Server<'a> {
    /// Logs in, and waits until the source has loaded its keys.
    pub(in crate::cli::transfer) fn connect(source: Cow<'a, Source>) -> Result<(Server<'a>, Info), Stop> {
        let mut connection = RespConnection::new(source.connect().map_err(|error| source.unreachable(&error))?);
        // A PING goes first, so that no password is sent to a server of another kind.
        let greeting = connection.call(&[b"PING"]).map_err(|error| source.unreachable(&error))?;
        let mut server = Server {
            source,
            connection,
            selected: 0,
            last_error: greeting.error().map(str::to_owned),
            piece_bytes: 0,
            serves_field_ttls: false,
            evicted_before: None,
            unchecked_round_trips: 0,
            script_commands: &["EVAL_RO", "EVAL"],
            script_refusal: None,
        };
        if server.source.passwords.is_empty()
            && let Some(error) = greeting.error().filter(|error| error.starts_with("NOAUTH"))
        {
            let role = server.role();
            let flag = role.flag();
            return Err(Stop::denied(format!(
                "{role} needs a password ({error}): give it in {flag}-password-file or in APEXKV_FROM_PASSWORD"
            )));
        }
        server.log_in()?;
        let info = server.wait_until_loaded()?;
        server.piece_bytes = info.piece_bytes();
        server.serves_field_ttls = info.serves_field_ttls();
        Ok((server, info))
    }

    pub(in crate::cli::transfer) fn role(&self) -> Role {
        self.source.role
    }

    fn log_in(&mut self) -> Result<(), Stop> {
        let source = self.source.clone();
        let mut result = Ok(());
        for password in &source.passwords {
            let mut login: Vec<&[u8]> = vec![b"AUTH"];
            login.extend(source.user.as_deref());
            login.push(password);
            let Reply::Error(error) = self.call(&login)? else { return Ok(()) };
            let error = without_password(&error, &source.passwords[0]);
            self.last_error = Some(error.to_owned());
            result = Err(Stop::denied(format!("{} refused the login: {error}", source.role)));
        }
        result
    }

    /// Gives up without an error, because the next command gets the source's own.
    fn wait_until_loaded(&mut self) -> Result<Info, Stop> {
        let patience = self.source.timeout.saturating_mul(LOADING_TIMEOUTS);
        let mut loaded = None;
        let mut progressed_at = Instant::now();
        loop {
            let info = self.info()?;
            if info.number("loading_loaded_bytes") > loaded {
                loaded = info.number("loading_loaded_bytes");
                progressed_at = Instant::now();
            }
            if info.field("loading") != Some("1") || self.source.is_optional || progressed_at.elapsed() > patience {
                return Ok(info);
            }
            thread::sleep(LOADING_PAUSE);
        }
    }

    fn lost(&self, error: &io::Error) -> Stop {
        let mut stop = self.source.lost(error);
        if let Some(reply) = &self.last_error {
            stop.message += &format!("; its last reply was: {reply}");
        }
        stop
    }

    /// Sends commands. All earlier ones must be answered.
    pub(in crate::cli::transfer) fn send(&mut self, commands: &[u8]) -> Result<(), Stop> {
        if self.evicted_before.is_some() {
            self.unchecked_round_trips += 1;
        }
        if self.unchecked_round_trips == EVICTION_CHECK_INTERVAL {
            self.info()?;
        }
        self.connection.send(commands).map_err(|error| self.lost(&error))
    }

    pub(in crate::cli::transfer) fn receive(&mut self) -> Result<Reply, Stop> {
        let reply = self.connection.receive().map_err(|error| self.lost(&error))?;
        self.last_error = reply.error().map(str::to_owned);
        Ok(reply)
    }

    pub(in crate::cli::transfer) fn call(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        let mut command = Vec::new();
        encode(&mut command, args);
        self.send(&command)?;
        self.receive()
    }

    /// Runs a script that reads a key and returns a number. Returns `None` if the source does not run it.
    pub(super) fn run_script(&mut self, script: &str, key: &[u8], values: &[String]) -> Result<Option<i64>, Stop> {
        while let [command, others @ ..] = self.script_commands {
            let mut args = vec![command.as_bytes(), script.as_bytes(), b"1", key];
            args.extend(values.iter().map(String::as_bytes));
            match self.call(&args)? {
                Reply::Error(error) if !error.starts_with("WRONGTYPE") => {
                    self.script_commands = others;
                    self.script_refusal = others.is_empty().then(|| without_arguments(&error).to_owned());
                }
                reply => return Ok(reply.int()),
            }
        }
        Ok(None)
    }

    /// Runs a command without which nothing can be copied.
    pub(in crate::cli::transfer) fn require(&mut self, args: &[&[u8]]) -> Result<Reply, Stop> {
        match self.call(args)? {
            Reply::Error(error) => Err(refused(self.role(), args[0], &error)),
            reply => Ok(reply),
        }
    }

    pub(in crate::cli::transfer) fn malformed(&self, command: &[u8]) -> Stop {
        let command = String::from_utf8_lossy(command);
        Stop::failed(format!("{} {} does not reply to {command} as Redis does", self.role(), self.source.address))
    }

    /// Runs a command that reads a key, and converts its reply.
    pub(super) fn read<T>(&mut self, args: &[&[u8]], convert: impl FnOnce(Reply) -> Option<T>) -> Result<T, ReadError> {
        match self.call(args)? {
            Reply::Error(error)
                if ["WRONGTYPE", "NOGROUP", "ERR no such key"].iter().any(|start| error.starts_with(start)) =>
            {
                Err(ReadError::Changed(Some(error)))
            }
            // The user may not read this key, as opposed to running this command.
            Reply::Error(error) if error.starts_with("NOPERM") && error.contains("access") => {
                Err(ReadError::Unreadable(error))
            }
            Reply::Error(error) => Err(refused(self.role(), args[0], &error).into()),
            reply => convert(reply).ok_or_else(|| self.malformed(args[0]).into()),
        }
    }

    pub(super) fn ttl(&mut self, key: &[u8]) -> Result<Option<u64>, ReadError> {
        ttl(&self.read(&[b"PTTL", key], Some)?).ok_or(ReadError::Changed(None))
    }

    /// Fails if the source has evicted keys.
    pub(super) fn info(&mut self) -> Result<Info, Stop> {
        self.unchecked_round_trips = 0;
        let info = Info(match self.call(&[b"INFO"])? {
            Reply::Error(error) => Err(error),
            reply => Ok(String::from_utf8_lossy(&reply.bytes().unwrap_or_default()).into_owned()),
        });
        if let Some(before) = self.evicted_before
            && let Some(now) = info.number("evicted_keys")
            && now > before
        {
            return Err(Stop::failed(format!(
                "the source has evicted {} during the import, so the copy is incomplete: stop its writers and raise \
                 its maxmemory, or pass --allow-evictions if it is a cache",
                keys(now - before)
            )));
        }
        Ok(info)
    }

    /// Refuses a server that does not have all keys.
    pub(in crate::cli::transfer) fn check_mode(&mut self, info: &Info, accepts_shard: bool) -> Result<(), Stop> {
        // Every user may send HELLO, but Redis 5 does not have it.
        let mode = self.call(&[b"HELLO", b"2"])?.take("mode");
        // Copying a cluster onto itself would destroy its large collections.
        if info.field("apexkv_version").is_some() {
            return Err(Stop::usage(
                "the source is an ApexKV node: pipe `apexkv-client export` to `apexkv-client import -`",
            ));
        }
        let kind = match mode.text().or(info.field("redis_mode")).or(info.field("server_mode")) {
            Some("sentinel") => {
                "a Sentinel, which has no keys: name the master, which `redis-cli sentinel masters` shows"
            }
            Some("cluster") if self.role() == Role::Target => {
                "a node of a Redis Cluster, which a move cannot fill: name a Redis without cluster mode"
            }
            Some("cluster") if !accepts_shard => {
                "a node of a Redis Cluster, and has only some of its keys: import from each master, with --one-shard"
            }
            _ => return Ok(()),
        };
        Err(Stop::usage(format!("{} is {kind}", self.role())))
    }

    pub(in crate::cli::transfer) fn select(&mut self, number: u32) -> Result<(), Stop> {
        match self.try_select(number)? {
            Some(error) => Err(refused(self.role(), b"SELECT", &error)),
            None => Ok(()),
        }
    }

    /// Returns the source's error, if it refuses.
    pub(super) fn try_select(&mut self, number: u32) -> Result<Option<String>, Stop> {
        if number != self.selected
            && let Reply::Error(error) = self.call(&[b"SELECT", number.to_string().as_bytes()])?
        {
            return Ok(Some(error));
        }
        self.selected = number;
        Ok(None)
    }
}

/// Cuts off the arguments that Redis quotes with an unknown command.
fn without_arguments(error: &str) -> &str {
    error.split("with args beginning").next().unwrap_or_default().trim_end_matches([',', ' '])
}

/// Returns only the code of an error that has the password in it.
fn without_password<'e>(error: &'e str, password: &[u8]) -> &'e str {
    let error = without_arguments(error);
    if error.contains(&*String::from_utf8_lossy(password)) {
        error.split(' ').next().unwrap_or_default()
    } else {
        error
    }
}

pub(in crate::cli::transfer) fn refused(role: Role, command: &[u8], error: &str) -> Stop {
    let context = format!("{role} refused {}", String::from_utf8_lossy(command));
    if is_transient(error) {
        Stop::unavailable(format!("{context}: {error}"))
    } else {
        Stop::from_reply(&context, error)
    }
}
