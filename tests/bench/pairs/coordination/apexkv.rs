//! The measurements of ApexKV. `tests/bench/etcd-load` takes those of [`System`] in the same way.

use super::method::{FAN_OUT, IDLE, LATENCY_PAUSE, LOCK_CLIENTS, System, VALUE_BYTES, WriteTimes};
use super::watches::OpenWatches;
use crate::load::{Clients, KEYS, Load, Protocol, Request};
use crate::servers::Servers;
use apexkv_client::protocol::coordination::WATCH_EXACT;
use apexkv_client::{Cancel, Client, WatchOptions};
use std::io::{Error, Result};
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

const VALUE: &[u8] = &[b'v'; VALUE_BYTES];
const TIMEOUT: Duration = Duration::from_secs(30);
const LOCK_TTL: Duration = Duration::from_secs(10);
/// The connections of the SET loads.
const SET_CONNECTIONS: usize = 64;

pub(super) struct Apexkv(pub(super) Servers);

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

impl Apexkv {
    /// Opens watches at the leader that no write matches: half on a key, half on a prefix. They resemble the keys of the SET load.
    fn open_idle_watches(&self) -> Result<OpenWatches> {
        let range = |number| (format!("value:i{number:06}"), if number % 2 == 0 { WATCH_EXACT } else { 0 });
        OpenWatches::open(self.0.address(true)?, IDLE, 0, range)
    }

    /// Returns the SETs per second at the leader, with or without idle watches there.
    pub(super) fn sets_beside_watches(&self, with_watches: bool, time: Duration) -> Result<f64> {
        let watches = with_watches.then(|| self.open_idle_watches()).transpose()?;
        let load = Load { protocol: Protocol::Native, request: Request::Set, connections: SET_CONNECTIONS, depth: 1 };
        let mut clients = Clients::connect(self.0.address(true)?, load)?;
        clients.run(KEYS, time / 10)?;
        let started = Instant::now();
        let replies = clients.run(u64::MAX, time)?;
        let rate = replies.succeeded as f64 / started.elapsed().as_secs_f64();
        watches.map(OpenWatches::close).transpose()?;
        if replies.failed > 0 { Err(Error::other(format!("{} SETs have failed", replies.failed))) } else { Ok(rate) }
    }

    /// Returns the SETs per second of blocking clients of the library.
    pub(super) fn blocking_sets(&self, exactly_once: bool, time: Duration) -> Result<f64> {
        let (leader, number) = (self.0.address(true)?, AtomicU64::new(0));
        let mut clients = (0..SET_CONNECTIONS).map(|_| client(leader, exactly_once)).collect::<Result<Vec<_>>>()?;
        rate(&mut clients, time, |client| {
            let key = format!("value:{:010}", number.fetch_add(1, SeqCst) % KEYS);
            client.set(key.as_bytes(), VALUE).map_err(Error::other)?;
            if client.has_session() == exactly_once { Ok(()) } else { Err(Error::other("the cluster has not opened a session")) }
        })
    }
}

impl System for Apexkv {
    fn latency(&self, time: Duration) -> Result<Vec<WriteTimes>> {
        const KEY: &[u8] = b"latency";
        let (mut writer, cancel) = (client(self.0.address(true)?, false)?, Cancel::new());
        let options = WatchOptions::key(KEY).after(writer.set(KEY, VALUE).map_err(Error::other)?).cancel(&cancel);
        let mut watch = client(self.0.address(false)?, false)?.watch(&options).map_err(Error::other)?;
        let (sender, arrivals) = mpsc::channel();
        let watcher = thread::spawn(move || while sender.send(watch.wait().map(|_| Instant::now())).is_ok() {});
        let mut write = || {
            thread::sleep(LATENCY_PAUSE);
            let sent = Instant::now();
            writer.set(KEY, VALUE).map_err(Error::other)?;
            let reply = sent.elapsed().as_secs_f64();
            let arrival = arrivals.recv_timeout(TIMEOUT).map_err(Error::other)?.map_err(Error::other)?;
            Ok::<_, Error>(WriteTimes { reply, event: (arrival - sent).as_secs_f64() })
        };
        // The first write waits for the watch to start.
        write()?;
        let (mut times, started) = (Vec::new(), Instant::now());
        while times.is_empty() || started.elapsed() < time {
            times.push(write()?);
        }
        drop(arrivals);
        cancel.cancel();
        watcher.join().expect("a panic aborts the process");
        Ok(times)
    }

    fn fan_out(&self, window: usize, time: Duration) -> Result<f64> {
        const KEY: &str = "fan-out";
        let mut writer = client(self.0.address(true)?, false)?;
        let mut write = || writer.set(KEY.as_bytes(), VALUE).map_err(Error::other);
        let watches = OpenWatches::open(self.0.address(false)?, FAN_OUT, write()?, |_| (KEY.to_owned(), WATCH_EXACT))?;
        let (mut written, mut delivered, started) = (0, 0, Instant::now());
        while delivered < written || started.elapsed() < time {
            if written - delivered < window && started.elapsed() < time {
                write()?;
                written += 1;
            } else if delivered < written {
                watches.wait_for_events()?;
                delivered += 1;
            }
        }
        let rate = (delivered * FAN_OUT.connections * FAN_OUT.each) as f64 / started.elapsed().as_secs_f64();
        watches.close().map(|()| rate)
    }

    fn handovers(&self, time: Duration) -> Result<f64> {
        let (client, holders) = (client(self.0.address(true)?, true)?, AtomicU64::new(0));
        let mut leases = (0..LOCK_CLIENTS).map(|_| client.lease(LOCK_TTL).map_err(Error::other)).collect::<Result<Vec<_>>>()?;
        rate(&mut leases, time, |lease| {
            let lock = lease.lock(b"lock").map_err(Error::other)?;
            if holders.fetch_add(1, SeqCst) != 0 {
                return Err(Error::other("two clients hold the lock"));
            }
            holders.fetch_sub(1, SeqCst);
            lock.release().map_err(Error::other)
        })
    }

    fn idle_memory(&self, time: Duration) -> Result<f64> {
        let leader = self.0.address(true)?;
        let before = Servers::resident_bytes(leader)?;
        let watches = self.open_idle_watches()?;
        thread::sleep(time);
        let grown = Servers::resident_bytes(leader)? - before;
        watches.close().map(|()| grown)
    }
}
