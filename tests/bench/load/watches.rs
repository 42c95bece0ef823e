//! Many watches on few connections, in the native protocol: the library would use a connection for each. One thread
//! reads each connection.

use apexkv_client::protocol::coordination::{
    WATCH, WATCH_CANCEL, WATCH_ENDED, WATCH_EVENTS, WATCH_STATE, WATCH_WITH_STATE,
};
use apexkv_client::protocol::{EXTENDED_RESPONSE_HEADER, Extension, ResponseHeader, Status, encode_raw_request};
use std::io::{BufReader, Error, Read, Result, Write};
use std::net::TcpStream;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The position of an event count in a response, after the kind, the cluster id and the revision.
const COUNT_AT: usize = 1 + 16 + 8;

/// A number of watches.
#[derive(Clone, Copy, clap::Args)]
pub(crate) struct Watches {
    /// Also the number of clients of `lock`
    #[arg(long, default_value_t = 1)]
    pub(crate) connections: usize,
    /// Watches on each connection
    #[arg(long = "watches", default_value_t = 0)]
    pub(crate) each: usize,
}

/// What a connection reports about all of its watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Report {
    Opened,
    /// It has received as many further events as it has watches.
    Delivered,
    Ended,
}

pub(crate) struct OpenWatches {
    size: Watches,
    streams: Vec<TcpStream>,
    reports: Receiver<Result<Report>>,
}

impl OpenWatches {
    /// Opens watches that start at revision `seen` or later, and waits for their states. `range` gives the key and
    /// flags of each.
    pub(crate) fn open(
        address: &str,
        size: Watches,
        seen: u64,
        range: impl Fn(usize) -> (String, u8),
    ) -> Result<OpenWatches> {
        let (sender, reports) = mpsc::channel();
        let mut watches = OpenWatches { size, streams: Vec::new(), reports };
        for connection in 0..size.connections {
            let mut stream = TcpStream::connect(address)?;
            stream.set_nodelay(true)?;
            let (reader, sender) = (stream.try_clone()?, sender.clone());
            std::thread::Builder::new()
                .spawn(move || read(reader, size.each, &sender).or_else(|error| sender.send(Err(error))))?;
            let mut requests = Vec::new();
            for number in 0..size.each {
                let (key, flags) = range(connection * size.each + number);
                encode(&mut requests, number, &key, flags | WATCH_WITH_STATE, seen);
            }
            stream.write_all(&requests)?;
            watches.streams.push(stream);
            watches.expect(Report::Opened, 1)?;
        }
        Ok(watches)
    }

    /// Waits until there have been as many further events as there are watches.
    pub(crate) fn wait_for_events(&self) -> Result<()> {
        self.expect(Report::Delivered, self.size.connections)
    }

    /// Cancels the watches, and waits until the node has ended them. Fails if any has failed, or got an event that
    /// nobody waited for.
    pub(crate) fn close(mut self) -> Result<()> {
        let mut requests = Vec::new();
        (0..self.size.each).for_each(|number| encode(&mut requests, number, "", WATCH_CANCEL, 0));
        self.streams.iter_mut().try_for_each(|stream| stream.write_all(&requests))?;
        self.expect(Report::Ended, self.size.connections)
    }

    fn expect(&self, expected: Report, count: usize) -> Result<()> {
        (0..count).try_for_each(|_| match self.reports.recv_timeout(TIMEOUT) {
            Ok(Ok(report)) if report == expected => Ok(()),
            Ok(Ok(report)) => Err(Error::other(format!("watches report {report:?} instead of {expected:?}"))),
            Ok(Err(error)) => Err(error),
            Err(error) => Err(Error::other(format!("watches have not reported {expected:?}: {error}"))),
        })
    }
}

fn encode(out: &mut Vec<u8>, number: usize, key: &str, flags: u8, seen: u64) {
    let extension = Extension { request_id: number as u64 + 1, ..Extension::default() };
    encode_raw_request(out, WATCH, key.as_bytes(), &[&[flags], &[0; 16], &seen.to_le_bytes()], extension);
}

/// Reads the responses to `watches` watches until all have ended.
fn read(stream: TcpStream, watches: usize, reports: &Sender<Result<Report>>) -> Result<()> {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    let (mut header, mut payload, mut counts) = ([0; EXTENDED_RESPONSE_HEADER], Vec::new(), [0; 3]);
    loop {
        stream.read_exact(&mut header)?;
        let header = ResponseHeader::parse(&header).ok_or_else(|| Error::other("a response has no header"))?;
        payload.resize(header.payload_length as usize, 0);
        stream.read_exact(&mut payload)?;
        let events =
            payload.get(COUNT_AT..).and_then(<[u8]>::first_chunk).map(|count| u32::from_le_bytes(*count) as usize);
        let (report, count) = match (header.status, payload.first(), events) {
            (Status::Ok, Some(&WATCH_STATE), _) => (Report::Opened, 1),
            (Status::Ok, Some(&WATCH_EVENTS), Some(events)) => (Report::Delivered, events),
            (Status::Ok, Some(&WATCH_ENDED), _) => (Report::Ended, 1),
            (status, ..) => {
                return Err(Error::other(format!("a watch got {}: {}", status.name(), payload.escape_ascii())));
            }
        };
        counts[report as usize] += count;
        while counts[report as usize] >= watches {
            counts[report as usize] -= watches;
            if reports.send(Ok(report)).is_err() || report == Report::Ended {
                return Ok(());
            }
        }
    }
}
