//! The load generator: one thread that sends native or Redis requests, on whichever connection has its replies.

use apexkv_client::protocol::{self, Command, Status};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader, Error, ErrorKind, Read, Result, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

/// Distinct keys of a load.
pub(crate) const KEYS: u64 = 20_480;
const VALUE: &[u8] = &[b'v'; 256];
const TTL_MS: u64 = 3_600_000;
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Protocol {
    Native,
    Redis,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Request {
    Set,
    Get,
    /// In the native protocol, a TXN with one condition and one write.
    SetNxPx,
    Del,
    Incr,
    /// Alternating INCR and GET of the same key.
    IncrGet,
    /// Alternating GET and SET of the same key.
    GetSet,
    EvalSha,
    /// These four use one key each, as `redis-benchmark` does.
    Lpush,
    Rpop,
    Hset,
    Zadd,
    /// Alternating SET and WAIT for one replica.
    SetWait,
    /// SET, INCR, SET and LPUSH in turn.
    Mixed,
    /// To the channel `load`. A message that reaches no subscriber counts as failed.
    Publish,
}

/// The parameters of a load.
#[derive(Clone, Copy, clap::Args)]
pub(crate) struct Load {
    #[arg(long)]
    pub(crate) protocol: Protocol,
    #[arg(long)]
    pub(crate) request: Request,
    #[arg(long)]
    pub(crate) connections: usize,
    /// Requests in each pipeline.
    #[arg(long)]
    pub(crate) depth: u64,
}

/// Returns a 40 kB script that does little, like those that libraries assemble from shared helper functions.
fn script() -> String {
    let mut text = "local function helpers(name)\n".to_owned();
    while text.len() < 40_000 {
        text += &format!("  if name == 'case {0}' then return redis.call('GET', KEYS[1] .. ':{0}') end\n", text.len());
    }
    text + "end\nreturn redis.call('INCR', KEYS[1])"
}

pub(crate) fn encode_redis(out: &mut Vec<u8>, args: &[&[u8]]) -> Result<()> {
    write!(out, "*{}\r\n", args.len())?;
    for arg in args {
        write!(out, "${}\r\n", arg.len())?;
        out.extend_from_slice(arg);
        out.extend_from_slice(b"\r\n");
    }
    Ok(())
}

impl Load {
    fn encode(&self, out: &mut Vec<u8>, number: u64, sha: &str) -> Result<()> {
        if self.request == Request::Mixed {
            let request = [Request::Set, Request::Incr, Request::Set, Request::Lpush][number as usize % 4];
            return Load { request, ..*self }.encode(out, number, sha);
        }
        let key = match self.request {
            Request::Set | Request::Get | Request::SetNxPx | Request::Del | Request::Mixed => {
                format!("value:{:010}", number % KEYS)
            }
            Request::Incr | Request::EvalSha => format!("count:{:010}", number % KEYS),
            Request::IncrGet => format!("count:{:010}", number / 2 % KEYS),
            Request::GetSet | Request::SetWait => format!("value:{:010}", number / 2 % KEYS),
            Request::Lpush | Request::Rpop => "list".to_owned(),
            // A new member each time. Redis writes nothing for a ZADD that changes nothing.
            Request::Hset | Request::Zadd => format!("{:016x}", RandomState::new().hash_one(number)),
            Request::Publish => "load".to_owned(),
        };
        let key = key.as_bytes();
        if self.protocol == Protocol::Redis {
            return match self.request {
                Request::SetWait if number % 2 == 1 => encode_redis(out, &[b"WAIT", b"1", b"0"]),
                Request::Set | Request::SetWait | Request::Mixed => encode_redis(out, &[b"SET", key, VALUE]),
                Request::Lpush => encode_redis(out, &[b"LPUSH", key, VALUE]),
                Request::Rpop => encode_redis(out, &[b"RPOP", key]),
                Request::Hset => encode_redis(out, &[b"HSET", b"hash", key, VALUE]),
                Request::Zadd => encode_redis(out, &[b"ZADD", b"sorted", number.to_string().as_bytes(), key]),
                Request::SetNxPx => {
                    encode_redis(out, &[b"SET", key, VALUE, b"NX", b"PX", TTL_MS.to_string().as_bytes()])
                }
                Request::Del => encode_redis(out, &[b"DEL", key]),
                Request::IncrGet if number % 2 == 1 => encode_redis(out, &[b"GET", key]),
                Request::GetSet if number % 2 == 1 => encode_redis(out, &[b"SET", key, VALUE]),
                Request::Get | Request::GetSet => encode_redis(out, &[b"GET", key]),
                Request::Publish => encode_redis(out, &[b"PUBLISH", key, VALUE]),
                Request::Incr | Request::IncrGet => encode_redis(out, &[b"INCR", key]),
                Request::EvalSha => encode_redis(out, &[b"EVALSHA", sha.as_bytes(), b"1", key]),
            };
        }
        match self.request {
            Request::Set => protocol::encode_request(out, Command::Set, key, &[VALUE]),
            Request::Get => protocol::encode_request(out, Command::Get, key, &[]),
            Request::Del => protocol::encode_request(out, Command::Del, key, &[]),
            Request::SetNxPx => {
                let (key_length, value_length) = ((key.len() as u32).to_le_bytes(), (VALUE.len() as u32).to_le_bytes());
                let counts = [1, 0, 1, 0, 0, 0, 0, 0];
                let is_absent = [&[1], &key_length[..], &[0; 8], key].concat();
                let set = [&[1], &key_length[..], &value_length, &TTL_MS.to_le_bytes(), key].concat();
                protocol::encode_request(out, Command::Txn, b"", &[&counts, &is_absent, &set, VALUE]);
            }
            _ => return Err(ErrorKind::Unsupported.into()),
        }
        Ok(())
    }
}

pub(crate) struct Connection {
    stream: BufReader<TcpStream>,
    /// The last reply, without its framing.
    reply: Vec<u8>,
}

impl Connection {
    pub(crate) fn open(address: &str) -> Result<Connection> {
        let stream = TcpStream::connect(address)?;
        stream.set_nodelay(true)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        Ok(Connection { stream: BufReader::with_capacity(64 << 10, stream), reply: Vec::new() })
    }

    /// Sends a Redis command and returns its string reply.
    pub(crate) fn call(&mut self, args: &[&str]) -> Result<String> {
        let mut bytes = Vec::new();
        encode_redis(&mut bytes, &args.iter().map(|arg| arg.as_bytes()).collect::<Vec<_>>())?;
        self.stream.get_mut().write_all(&bytes)?;
        let succeeded = self.receive(Protocol::Redis)?;
        let text = String::from_utf8_lossy(&self.reply).trim_end().to_owned();
        if succeeded { Ok(text) } else { Err(Error::other(format!("{} failed with {text}", args[0]))) }
    }

    /// Whether the keys of GET exist. The loads set and remove them in ascending order.
    pub(crate) fn has_all_values(&mut self) -> bool {
        [0, KEYS - 1].into_iter().all(|number| self.call(&["GET", &format!("value:{number:010}")]).is_ok())
    }

    /// Reads a reply. Returns false for an error, a missing key or a failed condition.
    fn receive(&mut self, protocol: Protocol) -> Result<bool> {
        let (succeeded, length) = if protocol == Protocol::Native {
            let mut header = [0; 5];
            self.stream.read_exact(&mut header)?;
            let [status, length @ ..] = header;
            (Status::from_byte(status) == Status::Ok, u32::from_le_bytes(length) as usize)
        } else {
            self.reply.clear();
            self.stream.read_until(b'\n', &mut self.reply)?;
            match &self.reply[..] {
                [] => return Err(ErrorKind::UnexpectedEof.into()),
                [b'-', ..] | b"$-1\r\n" | b":0\r\n" => return Ok(false),
                [b'$', digits @ ..] => {
                    (true, String::from_utf8_lossy(digits).trim_end().parse::<usize>().map_err(Error::other)? + 2)
                }
                // The two counts of WAITAOF.
                b"*2\r\n" => return Ok(self.receive(protocol)? & self.receive(protocol)?),
                _ => return Ok(true),
            }
        };
        self.reply.resize(length, 0);
        self.stream.read_exact(&mut self.reply)?;
        Ok(succeeded)
    }
}

/// The open connections of a load.
pub(crate) struct Clients {
    load: Load,
    connections: Vec<Connection>,
    sha: String,
}

/// The reply counts of a run.
#[derive(Default)]
pub(crate) struct ReplyCounts {
    pub(crate) succeeded: u64,
    pub(crate) failed: u64,
    /// The longest time that one pipeline took.
    pub(crate) slowest: Duration,
    /// The time of each pipeline.
    pub(crate) latencies: Vec<Duration>,
}

impl Clients {
    pub(crate) fn connect(address: &str, load: Load) -> Result<Clients> {
        let mut connections = (0..load.connections).map(|_| Connection::open(address)).collect::<Result<Vec<_>>>()?;
        let sha = if load.request == Request::EvalSha {
            connections[0].call(&["SCRIPT", "LOAD", &script()])?
        } else {
            String::new()
        };
        Ok(Clients { load, connections, sha })
    }

    /// Runs the load; see [`run_pipelines`].
    pub(crate) fn run(&mut self, count: u64, time: Duration) -> Result<ReplyCounts> {
        let Clients { load, connections, sha } = self;
        run_pipelines(connections, load.protocol, load.depth, count, time, |out, number| load.encode(out, number, sha))
    }

    /// Like [`Clients::run`], but each pipeline ends with a WAITAOF for the primary and one replica, which is not counted.
    pub(crate) fn run_durably(&mut self, count: u64, time: Duration) -> Result<ReplyCounts> {
        let Clients { load, connections, sha } = self;
        let depth = load.depth + 1;
        let count = (count / load.depth).saturating_mul(depth);
        let mut replies = run_pipelines(connections, load.protocol, depth, count, time, |out, number| {
            if number % depth == load.depth {
                encode_redis(out, &[b"WAITAOF", b"1", b"1", b"0"])
            } else {
                load.encode(out, number - number / depth, sha)
            }
        })?;
        replies.succeeded = replies.succeeded.saturating_sub(replies.latencies.len() as u64);
        Ok(replies)
    }
}

/// Sends requests until `count` are sent or `time` has passed, at least one pipeline on each connection, and waits for
/// all replies. `encode` appends the request with a number.
pub(crate) fn run_pipelines(
    connections: &mut [Connection],
    protocol: Protocol,
    depth: u64,
    count: u64,
    time: Duration,
    mut encode: impl FnMut(&mut Vec<u8>, u64) -> Result<()>,
) -> Result<ReplyCounts> {
    let deadline = Instant::now() + time;
    let (mut replies, mut sent, mut bytes) = (ReplyCounts::default(), 0, Vec::new());
    let poller = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    for (number, connection) in (0..).zip(connections.iter()) {
        epoll::add(&poller, connection.stream.get_ref(), epoll::EventData::new_u64(number), epoll::EventFlags::IN)?;
    }
    // The number of requests in flight on each connection, and when they were sent.
    let mut pipelines = vec![(0, Instant::now()); connections.len()];
    let mut sent_any = vec![false; connections.len()];
    let mut ready: Vec<usize> = (0..connections.len()).collect();
    let mut events = Vec::with_capacity(connections.len());
    while !ready.is_empty() {
        let keep_sending = sent == 0 || Instant::now() < deadline;
        for number in ready.drain(..) {
            let connection = &mut connections[number];
            let (in_flight, sent_at) = &mut pipelines[number];
            while *in_flight > 0 {
                *(if connection.receive(protocol)? { &mut replies.succeeded } else { &mut replies.failed }) += 1;
                *in_flight -= 1;
                if connection.stream.buffer().is_empty() {
                    break;
                }
            }
            if *in_flight > 0 {
                continue;
            }
            if sent_any[number] {
                replies.latencies.push(sent_at.elapsed());
            }
            sent_any[number] = true;
            replies.slowest = replies.slowest.max(sent_at.elapsed());
            *sent_at = Instant::now();
            *in_flight = if keep_sending { depth.min(count - sent) } else { 0 };
            bytes.clear();
            (sent..sent + *in_flight).try_for_each(|number| encode(&mut bytes, number))?;
            connection.stream.get_mut().write_all(&bytes)?;
            sent += *in_flight;
        }
        if replies.succeeded + replies.failed == sent {
            return Ok(replies);
        }
        epoll::wait(&poller, spare_capacity(&mut events), Timespec::try_from(TIMEOUT).ok().as_ref())?;
        ready.extend(events.drain(..).map(|event: epoll::Event| event.data.u64() as usize));
    }
    Err(ErrorKind::TimedOut.into())
}
