//! `backup --record-copy`: tells the cluster how recent the copy of its archive in another site is.

use crate::cli::exit::{CliError, Exit};
use crate::cli::json;
use crate::cli::output::Output;
use apexkv_client::archive::{ChangeReader, file_header};
use apexkv_client::protocol::Status;
use apexkv_client::{Client, Error};
use std::fs::File;
use std::io::{self, BufReader, Read, Seek};
use std::path::Path;
use std::time::{Duration, SystemTime};

/// The id of the cluster follows the magic and the version.
const CLUSTER_OFFSET: usize = 12;

pub(crate) fn record_copy(client: &mut Client, output: &mut Output, path: &Path) -> Result<Exit, CliError> {
    let named = |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", path.display()));
    let state = read_state(path).map_err(|error| CliError::LocalIo("read the change file", named(error)))?;
    let Some((cluster, unix_ms)) = state else {
        let remedy = "name the newest *.changes of the archive that the copy has";
        return Err(Error::Usage(format!("{} has no dated state of a cluster; {remedy}", path.display())).into());
    };
    let age = (SystemTime::UNIX_EPOCH + Duration::from_millis(unix_ms)).elapsed().unwrap_or_default();
    client.report_copy(cluster, age).map_err(|error| match error {
        Error::Refused { status: status @ Status::BadRequest, endpoint, .. } => {
            let message = "recording a copy needs release 0.6.0 or later on the leader; update all nodes".to_owned();
            Error::Refused { status, endpoint, message }
        }
        other => other,
    })?;
    if output.is_json() {
        output.object(json::object(true, "OK"))?;
    }
    Ok(Exit::Success)
}

/// Returns the cluster of a change file, and the last time at which the archiver had all its changes. A backlog that
/// was fetched just now is no recent state.
fn read_state(path: &Path) -> io::Result<Option<(u128, u64)>> {
    let mut file = File::open(path)?;
    let mut header = Vec::new();
    (&file).take(file_header(0).len() as u64).read_to_end(&mut header)?;
    let id = header.get(CLUSTER_OFFSET..).and_then(<[u8]>::first_chunk).copied();
    let Some(cluster) = id.map(u128::from_le_bytes).filter(|cluster| file_header(*cluster) == header) else {
        return Ok(None);
    };
    file.rewind()?;
    let mut reader = ChangeReader::new(BufReader::new(file), cluster);
    let mut unix_ms = None;
    while let Some((frame, _)) = reader.next_frame().map_err(|damage| io::Error::other(damage.to_string()))? {
        unix_ms = frame.is_caught_up.then_some(frame.unix_ms).or(unix_ms);
    }
    Ok(unix_ms.map(|unix_ms| (cluster, unix_ms)))
}
