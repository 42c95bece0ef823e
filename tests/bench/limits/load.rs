//! Closed-loop clients, one thread each, and their measurements.

use super::{LoadArguments, REQUEST_BYTES, RESPONSE_BYTES};
use serde_json::{Value, json};
use std::io::{self, Read, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// The latency of every round in nanoseconds, and the total elapsed time.
pub(crate) struct Measured {
    latencies: Vec<u64>,
    time: Duration,
}

impl Measured {
    /// Runs rounds on `connections` threads for `time`. `prepare` creates the closure that performs one round on a
    /// thread.
    pub(crate) fn run<R>(
        connections: u16,
        time: Duration,
        prepare: impl Fn() -> io::Result<R> + Sync,
    ) -> io::Result<Measured>
    where
        R: FnMut() -> io::Result<()> + Send,
    {
        let rounds: Vec<R> = (0..connections).map(|_| prepare()).collect::<io::Result<_>>()?;
        let stopped = AtomicBool::new(false);
        let began = Instant::now();
        thread::scope(|scope| {
            let threads: Vec<_> = rounds.into_iter().map(|round| scope.spawn(|| repeat(round, &stopped))).collect();
            thread::sleep(time);
            stopped.store(true, Ordering::Relaxed);
            let mut latencies = Vec::new();
            for thread in threads {
                latencies.extend(thread.join().map_err(|_| io::Error::other("a thread panicked"))??);
            }
            latencies.sort_unstable();
            Ok(Measured { latencies, time: began.elapsed() })
        })
    }

    pub(crate) fn rounds(&self) -> usize {
        self.latencies.len()
    }

    /// Returns the results as JSON. Each round consisted of `each` operations.
    pub(crate) fn object(&self, each: u16) -> Value {
        let operations = self.rounds() as u64 * u64::from(each);
        json!({
            "operations": operations, "operations_per_second": (operations as f64 / self.time.as_secs_f64()).round(),
            "p50_us": quantile(&self.latencies, 0.5), "p99_us": quantile(&self.latencies, 0.99),
        })
    }
}

fn repeat(mut round: impl FnMut() -> io::Result<()>, stopped: &AtomicBool) -> io::Result<Vec<u64>> {
    let mut latencies = Vec::with_capacity(1 << 16);
    while !stopped.load(Ordering::Relaxed) {
        let began = Instant::now();
        round()?;
        latencies.push(began.elapsed().as_nanos() as u64);
    }
    Ok(latencies)
}

/// Returns a quantile of sorted nanosecond values in microseconds, or 0 if there are none.
pub(crate) fn quantile(sorted: &[u64], share: f64) -> f64 {
    let position = (sorted.len() as f64 * share) as usize;
    sorted.get(position.min(sorted.len().saturating_sub(1))).map_or(0.0, |nanoseconds| *nanoseconds as f64 / 1_000.0)
}

/// Measures a server started by this benchmark. In each round a client writes `--depth` requests and reads as many
/// responses.
pub(crate) fn over_tcp(arguments: &LoadArguments, port: u16) -> io::Result<Measured> {
    Measured::run(arguments.connections, arguments.time(), || {
        let mut socket = TcpStream::connect((Ipv4Addr::LOCALHOST, port))?;
        socket.set_nodelay(true)?;
        let requests = vec![1; REQUEST_BYTES * usize::from(arguments.depth)];
        let mut responses = vec![0; RESPONSE_BYTES * usize::from(arguments.depth)];
        Ok(move || socket.write_all(&requests).and_then(|()| socket.read_exact(&mut responses)))
    })
}

#[cfg(test)]
mod tests;
