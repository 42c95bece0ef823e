//! Measures watches, locks and exactly-once writes on a cluster of three nodes. Writes go to the leader. `../etcd-load`
//! takes the first four measurements of etcd, in the same way and with the same flags.

use crate::clients::{Clients, KEYS, Load, Protocol, Request};
use crate::seconds;
use crate::usage::resident_bytes;
use crate::watches::{OpenWatches, Watches};
use apexkv_client::protocol::coordination::WATCH_EXACT;
use apexkv_client::{Cancel, Client, WatchOptions};
use serde_json::{Value, json};
use std::io::{Error, Result};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

const TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_TTL: Duration = Duration::from_secs(10);
/// The connections of the SET loads.
const SET_CONNECTIONS: usize = 64;

#[derive(clap::Args)]
pub(crate) struct Options {
    measurement: Measurement,
    #[arg(long)]
    leader: String,
    #[arg(long)]
    leader_pid: u32,
    #[arg(long)]
    follower: String,
    #[arg(long, value_parser = seconds)]
    time: Duration,
    /// The pause before each write of `latency`
    #[arg(long, value_parser = seconds)]
    pause: Duration,
    #[arg(long)]
    value_bytes: usize,
    #[command(flatten)]
    watches: Watches,
    /// How many writes `fan-out` may be ahead of the slowest watch
    #[arg(long, default_value_t = 1)]
    window: usize,
}

#[derive(Clone, Copy, clap::ValueEnum)]
enum Measurement {
    /// For each write of a key that is watched at a follower, the seconds until its reply and until its event
    Latency,
    /// Events per second, for a key with many watches at a follower
    FanOut,
    /// Handovers of one lock per second, among clients with a lease each
    Lock,
    /// The growth in bytes of the leader's resident memory, some time after idle watches were opened there
    Memory,
    /// SETs per second, beside any idle watches at the leader
    Sets,
    /// SETs per second of blocking clients of the library
    BlockingSets,
    /// The same, in sessions
    ExactlyOnceSets,
}

/// Returns a list of numbers.
pub(crate) fn measure(options: &Options) -> Result<Value> {
    let figures = match options.measurement {
        Measurement::Latency => options.latency()?,
        Measurement::FanOut => vec![options.fan_out()?],
        Measurement::Lock => vec![options.handovers()?],
        Measurement::Memory => vec![options.idle_memory()?],
        Measurement::Sets => vec![options.sets_beside_watches()?],
        Measurement::BlockingSets => vec![options.blocking_sets(false)?],
        Measurement::ExactlyOnceSets => vec![options.blocking_sets(true)?],
    };
    Ok(json!(figures))
}

fn client(address: &str, exactly_once: bool) -> Result<Client> {
    Client::builder().endpoints([address]).timeout(TIMEOUT).exactly_once(exactly_once).build().map_err(Error::other)
}

/// Repeats `step` for `time` in one thread for each client, after one step to warm up. Returns the steps per second.
fn rate<C: Send>(clients: &mut [C], time: Duration, step: impl Fn(&mut C) -> Result<()> + Sync) -> Result<f64> {
    let mut run = |time: Duration| {
        let started = Instant::now();
        let repeat = |client: &mut C| {
            let mut steps = 0;
            while steps == 0 || started.elapsed() < time {
                step(client)?;
                steps += 1;
            }
            Ok(steps)
        };
        let steps: Result<u64> = thread::scope(|scope| {
            let threads: Vec<_> = clients.iter_mut().map(|client| scope.spawn(move || repeat(client))).collect();
            threads.into_iter().map(|thread| thread.join().expect("a panic aborts the process")).sum()
        });
        Ok::<_, Error>(steps? as f64 / started.elapsed().as_secs_f64())
    };
    run(Duration::ZERO)?;
    run(time)
}

impl Options {
    fn value(&self) -> Vec<u8> {
        vec![b'v'; self.value_bytes]
    }

    /// Opens watches at the leader that no write matches: half on a key, half on a prefix. They resemble the keys of
    /// the SET load.
    fn open_idle_watches(&self) -> Result<OpenWatches> {
        let range = |number| (format!("value:i{number:06}"), if number % 2 == 0 { WATCH_EXACT } else { 0 });
        OpenWatches::open(&self.leader, self.watches, 0, range)
    }

    fn sets_beside_watches(&self) -> Result<f64> {
        let watches = if self.watches.each > 0 { Some(self.open_idle_watches()?) } else { None };
        let load = Load { protocol: Protocol::Native, request: Request::Set, connections: SET_CONNECTIONS, depth: 1 };
        let mut clients = Clients::connect(&self.leader, load)?;
        clients.run(KEYS, self.time / 10)?;
        let started = Instant::now();
        let replies = clients.run(u64::MAX, self.time)?;
        let rate = replies.succeeded as f64 / started.elapsed().as_secs_f64();
        if let Some(watches) = watches {
            watches.close()?;
        }
        if replies.failed > 0 { Err(Error::other(format!("{} SETs have failed", replies.failed))) } else { Ok(rate) }
    }

    fn blocking_sets(&self, exactly_once: bool) -> Result<f64> {
        let value = self.value();
        let number = AtomicU64::new(0);
        let mut clients =
            (0..SET_CONNECTIONS).map(|_| client(&self.leader, exactly_once)).collect::<Result<Vec<_>>>()?;
        rate(&mut clients, self.time, |client| {
            let key = format!("value:{:010}", number.fetch_add(1, SeqCst) % KEYS);
            client.set(key.as_bytes(), &value).map_err(Error::other)?;
            if client.has_session() == exactly_once {
                Ok(())
            } else {
                Err(Error::other("the cluster has not opened a session"))
            }
        })
    }

    fn latency(&self) -> Result<Vec<f64>> {
        const KEY: &[u8] = b"latency";
        let value = self.value();
        let mut writer = client(&self.leader, false)?;
        let cancel = Cancel::new();
        let options = WatchOptions::key(KEY).after(writer.set(KEY, &value).map_err(Error::other)?).cancel(&cancel);
        let mut watch = client(&self.follower, false)?.watch(&options).map_err(Error::other)?;
        let (sender, arrivals) = mpsc::channel();
        let watcher = thread::spawn(move || while sender.send(watch.wait().map(|_| Instant::now())).is_ok() {});
        let mut write = || {
            thread::sleep(self.pause);
            let sent = Instant::now();
            writer.set(KEY, &value).map_err(Error::other)?;
            let reply = sent.elapsed().as_secs_f64();
            let arrival = arrivals.recv_timeout(TIMEOUT).map_err(Error::other)?.map_err(Error::other)?;
            Ok::<_, Error>([reply, (arrival - sent).as_secs_f64()])
        };
        // The first write waits for the watch to start.
        write()?;
        let mut times = Vec::new();
        let started = Instant::now();
        while times.is_empty() || started.elapsed() < self.time {
            times.extend(write()?);
        }
        drop(arrivals);
        cancel.cancel();
        watcher.join().expect("a panic aborts the process");
        Ok(times)
    }

    fn fan_out(&self) -> Result<f64> {
        const KEY: &str = "fan-out";
        let value = self.value();
        let mut writer = client(&self.leader, false)?;
        let mut write = || writer.set(KEY.as_bytes(), &value).map_err(Error::other);
        let watches = OpenWatches::open(&self.follower, self.watches, write()?, |_| (KEY.to_owned(), WATCH_EXACT))?;
        let mut written = 0;
        let mut delivered = 0;
        let started = Instant::now();
        while delivered < written || started.elapsed() < self.time {
            if written - delivered < self.window && started.elapsed() < self.time {
                write()?;
                written += 1;
            } else if delivered < written {
                watches.wait_for_events()?;
                delivered += 1;
            }
        }
        let rate = (delivered * self.watches.connections * self.watches.each) as f64 / started.elapsed().as_secs_f64();
        watches.close().map(|()| rate)
    }

    fn handovers(&self) -> Result<f64> {
        let client = client(&self.leader, true)?;
        let holders = AtomicU64::new(0);
        let mut leases = (0..self.watches.connections)
            .map(|_| client.lease(LOCK_TTL).map_err(Error::other))
            .collect::<Result<Vec<_>>>()?;
        rate(&mut leases, self.time, |lease| {
            let lock = lease.lock(b"lock").map_err(Error::other)?;
            if holders.fetch_add(1, SeqCst) != 0 {
                return Err(Error::other("two clients hold the lock"));
            }
            holders.fetch_sub(1, SeqCst);
            lock.release().map_err(Error::other)
        })
    }

    fn idle_memory(&self) -> Result<f64> {
        let before = resident_bytes(self.leader_pid)?;
        let watches = self.open_idle_watches()?;
        thread::sleep(self.time);
        let grown = resident_bytes(self.leader_pid)? - before;
        watches.close().map(|()| grown)
    }
}
