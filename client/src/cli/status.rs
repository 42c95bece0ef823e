//! The `status` and `ping` commands.

use super::exit::{CliError, Exit};
use super::json;
use super::output::Output;
use super::values::duration;
use anstyle::{AnsiColor, Style};
use apexkv_client::protocol::Status;
use apexkv_client::text::escape;
use apexkv_client::{Client, Error, FailedAttempt, Failure};
use clap::Args;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

#[derive(Debug, Args)]
pub(crate) struct StatusArguments {
    /// First wait up to this long for a leader that serves reads
    #[arg(long, env = "APEXKV_WAIT_LEADER", value_name = "DURATION", value_parser = duration)]
    pub(crate) wait_leader: Option<Duration>,
}

/// The table's columns: heading, STATUS field, and the order in which columns are dropped on a narrow terminal (1
/// first, 0 never).
const COLUMNS: [(&str, &str, u8); 10] = [
    ("ROLE", "role", 0),
    ("TERM", "term", 0),
    ("LEADER", "leader", 0),
    ("COMMIT", "commit_index", 0),
    ("APPLIED", "applied_index", 4),
    ("DURABLE", "durable_index", 3),
    ("KEYS", "keys", 0),
    ("DISK", "disk_bytes", 0),
    ("UPTIME", "uptime_ms", 2),
    ("VERSION", "version", 1),
];

pub(super) type EndpointStatus = (String, Result<Value, Error>);

/// Prints the status of the endpoints and of the other members that they report. Succeeds if at least one node responds
/// and, with `--wait-leader`, there is a leader.
pub(crate) fn run(client: &Client, output: &mut Output, arguments: &StatusArguments) -> Result<Exit, CliError> {
    if let Some(limit) = arguments.wait_leader {
        wait_leader(client, limit)?;
    }
    let nodes = fetch_statuses(client);
    if output.is_json() {
        for (endpoint, status) in &nodes {
            print_object(output, endpoint, status)?;
        }
    } else {
        print_table(output, &nodes)?;
    }
    if nodes.iter().any(|(_, status)| status.is_ok()) { Ok(Exit::Success) } else { Ok(Exit::Unavailable) }
}

/// Fetches the STATUS of every endpoint, then of any other members that the first member among them reports.
pub(super) fn fetch_statuses(client: &Client) -> Vec<EndpointStatus> {
    let fetch = |endpoint: &str| {
        let status = client.status(endpoint).map(|text| serde_json::from_str(&text).unwrap_or(Value::String(text)));
        (endpoint.to_owned(), status)
    };
    let mut nodes: Vec<EndpointStatus> = client.endpoints().iter().map(|endpoint| fetch(endpoint)).collect();
    let peers = first_member(&nodes).and_then(|status| status["peers"].as_array().cloned()).unwrap_or_default();
    for peer in &peers {
        let is_this_peer = |(endpoint, status): &EndpointStatus| match status {
            Ok(status) => status["id"] == peer["id"],
            Err(_) => peer["client_addr"] == endpoint.as_str(),
        };
        if nodes.len() > peers.len() || nodes.iter().any(is_this_peer) {
            continue;
        }
        if let Some(address) = peer["client_addr"].as_str() {
            nodes.push(fetch(address));
        } else {
            let endpoint = peer["id"].as_str().unwrap_or("?").to_owned();
            let failure = Failure::NotConnected("the other nodes do not know its client address".to_owned());
            let attempts = vec![FailedAttempt { endpoint: endpoint.clone(), failure }];
            nodes.push((endpoint, Err(Error::Unavailable { waited: Duration::ZERO, attempts })));
        }
    }
    nodes
}

/// The STATUS of the first node that has responded and belongs to a cluster.
pub(super) fn first_member(nodes: &[EndpointStatus]) -> Option<&Value> {
    nodes.iter().filter_map(|(_, status)| status.as_ref().ok()).find(|status| status["role"] != "waiting")
}

fn problems(node: &Value) -> &[Value] {
    node["problems"].as_array().map_or(&[], Vec::as_slice)
}

/// Returns a node's advice on a lost majority, unless some node has a leader.
pub(super) fn lost_majority(nodes: &[EndpointStatus]) -> Option<String> {
    if nodes.iter().any(knows_leader) {
        return None;
    }
    nodes.iter().find_map(|(endpoint, status)| {
        let problem = problems(status.as_ref().ok()?).iter().find(|problem| problem["cause"] == "majority")?;
        Some(format!("{endpoint}: {}", escape(problem["text"].as_str()?.as_bytes())))
    })
}

fn knows_leader((_, status): &EndpointStatus) -> bool {
    status.as_ref().is_ok_and(|status| !status["leader"].is_null())
}

/// Waits until a read succeeds, which proves that a quorum has confirmed the leader. STATUS only reports what one node
/// believes.
fn wait_leader(client: &Client, timeout: Duration) -> Result<(), Error> {
    let mut reader = client.settings().timeout(timeout).build()?;
    let deadline = Instant::now() + timeout;
    let denied = match reader.get(b"any key will do") {
        Ok(_) => return Ok(()),
        Err(error @ Error::Refused { status: Status::Denied, .. }) => error,
        Err(error) => return Err(error),
    };
    // This client may not read the key. Fall back to STATUS, which needs no permission.
    while !fetch_statuses(client).iter().any(knows_leader) {
        if Instant::now() > deadline {
            return Err(denied);
        }
        sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn print_object(output: &mut Output, endpoint: &str, status: &Result<Value, Error>) -> Result<(), CliError> {
    let mut object = match status {
        Ok(_) => json::object(true, "OK"),
        Err(error) => json::object(false, CliError::Client(error.clone()).status()),
    };
    object.insert("endpoint".to_owned(), json!(endpoint));
    match status {
        Ok(node) => object.insert("node".to_owned(), node.clone()),
        Err(error) => object.insert("error".to_owned(), json!(error.to_string())),
    };
    output.object(object)
}

fn print_table(output: &mut Output, nodes: &[EndpointStatus]) -> Result<(), CliError> {
    let clusters: BTreeSet<&str> = nodes.iter().filter_map(cluster_of).collect();
    let Some(first) = clusters.first().filter(|_| clusters.len() > 1) else { return print_cluster(output, nodes) };
    let warning =
        format!("these nodes belong to {} different clusters, so clients may write to either", clusters.len());
    output.styled_line(AnsiColor::Red.on_default(), &warning)?;
    for cluster in &clusters {
        let is_member = |node: &&EndpointStatus| cluster_of(node).unwrap_or(first) == *cluster;
        output.line(&format!("\ncluster {}:", escape(cluster.as_bytes())))?;
        print_cluster(output, &Vec::from_iter(nodes.iter().filter(is_member).cloned()))?;
    }
    Ok(())
}

fn cluster_of((_, status): &EndpointStatus) -> Option<&str> {
    status.as_ref().ok()?["cluster_id"].as_str()
}

fn print_cluster(output: &mut Output, nodes: &[EndpointStatus]) -> Result<(), CliError> {
    for row in table(nodes, output.columns()) {
        let style = match row.role {
            Some("leader") => Style::new().bold(),
            None => AnsiColor::Red.on_default(),
            _ => Style::new(),
        };
        output.styled_line(style, &row.text)?;
    }
    let statuses = || nodes.iter().filter_map(|(_, status)| status.as_ref().ok());
    if statuses().next().is_some_and(|node| node["term"].is_null()) {
        output.line("log in with --user to see more")?;
    }
    // The leader knows best how many nodes may fail.
    let informed = statuses().find(|node| node["role"] == "leader").or(first_member(nodes));
    for line in informed.map(describe_quorum).unwrap_or_default() {
        output.line(&line)?;
    }
    if let Some(backup) = describe_backup(statuses()) {
        output.line(&backup)?;
    }
    if let Some(read_leases) = informed.and_then(describe_read_leases) {
        output.line(&read_leases)?;
    }
    if let Some(faster_voter) = informed.and_then(describe_faster_voter) {
        output.line(&faster_voter)?;
    }
    if informed.is_some_and(|node| node["read_only"] == true) {
        let text = "the cluster is read-only; `apexkv-client move unfence` lets it take writes again";
        output.styled_line(AnsiColor::Yellow.on_default(), text)?;
    }
    for (endpoint, status) in nodes {
        if let Ok(node) = status {
            print_problems(output, endpoint, node)?;
        }
    }
    Ok(())
}

fn print_problems(output: &mut Output, endpoint: &str, node: &Value) -> Result<(), CliError> {
    let mut print = |style: Style, text: &Value| match text.as_str() {
        Some(text) => output.styled_line(style, &format!("{endpoint}: {}", escape(text.as_bytes()))),
        None => Ok(()),
    };
    // Releases up to 0.2.0 name only one.
    if node["problems"].is_null() {
        return print(AnsiColor::Red.on_default(), &node["trouble"]);
    }
    // Every node reports `read_only`, which is printed once for the cluster.
    for problem in problems(node).iter().filter(|problem| problem["cause"] != "read_only") {
        let style = match problem["severity"].as_str() {
            Some("notice") => Style::new(),
            Some("warning") => AnsiColor::Yellow.on_default(),
            _ => AnsiColor::Red.on_default(),
        };
        print(style, &problem["text"])?;
    }
    Ok(())
}

/// Returns the lines that say how many voters may fail, and why a voter does not count.
pub(super) fn describe_quorum(node: &Value) -> Vec<String> {
    let text = |value: &Value| value.as_str().map(|text| escape(text.as_bytes()));
    let describe =
        |voter: &Value| Some(format!("{} does not count: it {}", text(&voter["id"])?, text(&voter["reason"])?));
    let uncounted = node["quorum"]["uncounted"].as_array().into_iter().flatten();
    text(&node["quorum"]["text"]).into_iter().chain(uncounted.filter_map(describe)).collect()
}

/// Returns the age of the last backup, from the node with the newest state. Releases up to 0.4.0 do not report it.
fn describe_backup<'a>(nodes: impl Iterator<Item = &'a Value>) -> Option<String> {
    let reporting = nodes.filter(|node| node["backup"].is_object());
    let newest = reporting.max_by_key(|node| {
        (node["backup"]["is_current"] == true, node["applied_index"].as_u64(), node["role"] == "leader")
    })?;
    Some(escape(newest["backup"]["text"].as_str()?.as_bytes()))
}

fn describe_faster_voter(leader: &Value) -> Option<String> {
    let faster = &leader["faster_voter"];
    let id = escape(faster["id"].as_str()?.as_bytes());
    Some(format!(
        "{id} is {} ms from a majority, and the leader {} ms; for faster writes: apexkv-client transfer {id}",
        faster["round_trip_ms"].as_u64()?,
        faster["leader_round_trip_ms"].as_u64()?
    ))
}

/// Describes the read leases in a node's STATUS. Returns `None` if they are off.
pub(super) fn describe_read_leases(node: &Value) -> Option<String> {
    let leases = &node["read_leases"];
    let promise_ms = leases["promise_ms"].as_u64().filter(|ms| *ms > 0)?;
    let reads = leases["reads"].as_u64().unwrap_or(0);
    let setting = format!("read leases are on, with a promise time of {promise_ms} ms");
    let holds = if leases["held"] == true { "holds one" } else { "holds none now" };
    Some(if node["role"] == "leader" {
        format!("{setting}; the leader {holds}, and has served {reads} reads by lease")
    } else {
        setting
    })
}

/// A line of the table. `role` is `None` if the node did not respond.
struct StatusRow<'a> {
    role: Option<&'a str>,
    text: String,
}

/// Formats the table, dropping columns until it fits in `width`.
fn table(nodes: &[EndpointStatus], width: usize) -> Vec<StatusRow<'_>> {
    let mut columns = COLUMNS.to_vec();
    loop {
        let rows = lines(nodes, &columns);
        // Errors may be wider than the table.
        let widest =
            rows.iter().filter(|row| row.role.is_some()).map(|row| row.text.chars().count()).max().unwrap_or(0);
        let next_to_drop = columns.iter().filter(|(.., order)| *order > 0).map(|(.., order)| *order).min();
        match next_to_drop {
            Some(order) if widest > width => columns.retain(|(.., candidate)| *candidate != order),
            _ => return rows,
        }
    }
}

fn lines<'a>(nodes: &'a [EndpointStatus], columns: &[(&str, &str, u8)]) -> Vec<StatusRow<'a>> {
    let head = ["ENDPOINT"].into_iter().chain(columns.iter().map(|(head, ..)| *head)).map(str::to_owned).collect();
    let mut cells: Vec<Vec<String>> = vec![head];
    let mut roles = vec![Some("head")];
    for (endpoint, status) in nodes {
        let mut row = vec![endpoint.clone()];
        match status {
            Ok(node) => row.extend(columns.iter().map(|(_, field, _)| cell(field, &node[*field]))),
            Err(error) => row.push(reason(error)),
        }
        cells.push(row);
        roles.push(status.as_ref().ok().map(|node| node["role"].as_str().unwrap_or("-")));
    }
    let width = |column: usize| {
        let aligned = cells.iter().filter(|row| column == 0 || row.len() > 2);
        aligned.filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..=columns.len()).map(width).collect();
    let text = |row: &Vec<String>| {
        let padded: Vec<String> = row.iter().zip(&widths).map(|(cell, width)| format!("{cell:width$}")).collect();
        padded.join("  ").trim_end().to_owned()
    };
    cells.iter().zip(roles).map(|(row, role)| StatusRow { role, text: text(row) }).collect()
}

fn reason(error: &Error) -> String {
    let text = match error {
        Error::Unavailable { attempts, .. } => {
            attempts.first().map_or_else(|| error.to_string(), |attempt| format!("unreachable ({})", attempt.failure))
        }
        _ => error.to_string(),
    };
    escape(text.as_bytes())
}

/// The text of one field; a dash if it is missing.
fn cell(field: &str, value: &Value) -> String {
    match (field, value) {
        (_, Value::Null) => "-".to_owned(),
        ("disk_bytes", Value::Number(number)) => number.as_u64().map_or_else(|| number.to_string(), megabytes),
        ("uptime_ms", Value::Number(number)) => {
            number.as_u64().map_or_else(|| number.to_string(), |milliseconds| format!("{}s", milliseconds / 1_000))
        }
        (_, Value::String(text)) => escape(text.as_bytes()),
        (_, other) => escape(other.to_string().as_bytes()),
    }
}

fn megabytes(bytes: u64) -> String {
    format!("{}.{}MiB", bytes >> 20, ((bytes & ((1 << 20) - 1)) * 10) >> 20)
}

/// Prints the round-trip time to the first endpoint that responds.
pub(crate) fn ping(client: &Client, output: &mut Output) -> Result<Exit, CliError> {
    let mut attempts = Vec::new();
    let mut waited_total = Duration::ZERO;
    for endpoint in client.endpoints() {
        match client.ping(endpoint, b"apexkv") {
            Ok(round_trip) => {
                let microseconds = round_trip.as_micros();
                if output.is_json() {
                    let mut object = json::object(true, "OK");
                    object.insert("endpoint".to_owned(), json!(endpoint));
                    object.insert("round_trip_us".to_owned(), json!(microseconds as u64));
                    output.object(object)?;
                } else {
                    output.line(&format!("{microseconds}us"))?;
                }
                return Ok(Exit::Success);
            }
            Err(Error::Unavailable { waited, attempts: failed }) => {
                waited_total += waited;
                attempts.extend(failed);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(Error::Unavailable { waited: waited_total, attempts }.into())
}

#[cfg(test)]
mod tests;
