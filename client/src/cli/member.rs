//! The `member`, `transfer`, `upgrade` and `read-leases` commands. They repeat a request until it is complete, and
//! print its progress.

use super::args::{MemberCommand, ReadLeaseSwitch};
use super::exit::{CliError, Exit, busy};
use super::json;
use super::output::{self, Output};
use super::status::{
    EndpointStatus, describe_quorum, describe_read_leases, fetch_statuses, first_member, lost_majority,
};
use apexkv_client::{Client, Error, MemberProgress, MemberRequest, input};
use serde_json::{Value, json};
use std::thread::sleep;
use std::time::{Duration, Instant};

/// The interval between repetitions of a request.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// By default, a node's client port is the port in its id plus this offset.
const CLIENT_PORT_OFFSET: u16 = 1000;

/// Runs `member …`.
pub(crate) fn run(
    client: &mut Client,
    output: &mut Output,
    command: &MemberCommand,
    timeout: Duration,
) -> Result<Exit, CliError> {
    execute(client, output, command, timeout).map_err(|error| explain(client, error))
}

/// Replaces a timeout by the advice of a node, if the cause is a lost majority.
fn explain(client: &Client, error: CliError) -> CliError {
    if error.exit() != Exit::Unavailable {
        return error;
    }
    lost_majority(&fetch_statuses(client)).map_or(error, CliError::Unavailable)
}

fn execute(
    client: &mut Client,
    output: &mut Output,
    command: &MemberCommand,
    timeout: Duration,
) -> Result<Exit, CliError> {
    let requests = match command {
        MemberCommand::List => return list(client, output),
        MemberCommand::Add { ids, learner } => {
            let nodes = fetch_statuses(client);
            let mut requests = Vec::new();
            for name in ids {
                let id = id_of(&nodes, output, name, NodeKind::NewNode)?;
                requests.push(MemberRequest::Add { id, learner: *learner });
            }
            requests
        }
        MemberCommand::Remove { id, yes } => {
            vec![MemberRequest::Remove { number: number_of(client, output, id)?, consent: *yes }]
        }
        MemberCommand::Promote { id } => vec![MemberRequest::Promote(number_of(client, output, id)?)],
        MemberCommand::Replace { id, new } => {
            let new_id = match new {
                Some(name) => id_of(&fetch_statuses(client), output, name, NodeKind::NewNode)?,
                None => String::new(),
            };
            vec![MemberRequest::Replace { number: number_of(client, output, id)?, id: new_id }]
        }
    };
    run_until_done(output, requests, timeout, |request| client.member(request), confirm)
}

/// Runs `transfer`. Without an id, picks the live voter with the longest log.
pub(crate) fn transfer(
    client: &mut Client,
    output: &mut Output,
    id: Option<&str>,
    timeout: Duration,
) -> Result<Exit, CliError> {
    let number = match id {
        Some(id) => number_of(client, output, id)?,
        None => {
            let status = leader_status(client)?;
            let eligible =
                |member: &&Value| member["state"] == "voter" && member["live"] == true && member["id"] != status["id"];
            let furthest =
                entries(&status, "members").iter().filter(eligible).max_by_key(|member| member["match_index"].as_u64());
            let none = || {
                CliError::Unavailable("no other node can become leader now; see apexkv-client member list".to_owned())
            };
            member_number(furthest.ok_or_else(none)?)
        }
    };
    run_until_done(output, vec![MemberRequest::Transfer(number)], timeout, |request| client.member(request), confirm)
        .map_err(|error| explain(client, error))
}

/// Runs `upgrade`.
pub(crate) fn upgrade(client: &mut Client, output: &mut Output, timeout: Duration) -> Result<Exit, CliError> {
    run_until_done(
        output,
        vec![()],
        timeout,
        |()| client.upgrade(),
        |(), text| Err(CliError::WrongResult(text.to_owned())),
    )
    .map_err(|error| explain(client, error))
}

/// Runs `read-leases on` or `read-leases off`.
pub(crate) fn switch_read_leases(
    client: &mut Client,
    output: &mut Output,
    switch: &ReadLeaseSwitch,
    timeout: Duration,
) -> Result<Exit, CliError> {
    let send = |(): &()| match switch {
        ReadLeaseSwitch::On { promise } => client.enable_read_leases(*promise),
        ReadLeaseSwitch::Off => client.disable_read_leases(),
    };
    run_until_done(output, vec![()], timeout, send, |(), text| Err(CliError::WrongResult(text.to_owned())))
        .map_err(|error| explain(client, error))
}

/// Runs `read-leases`.
pub(crate) fn show_read_leases(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    let status = leader_status(client)?;
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("read_leases".to_owned(), status["read_leases"].clone());
        output.object(object)?;
    } else {
        output.line(&describe_read_leases(&status).unwrap_or_else(|| "read leases are off".to_owned()))?;
    }
    Ok(Exit::Success)
}

/// Repeats all requests until all are complete in the same round, because two new members may be waiting for each
/// other.
fn run_until_done<R>(
    output: &mut Output,
    mut requests: Vec<R>,
    timeout: Duration,
    mut send: impl FnMut(&R) -> Result<MemberProgress, Error>,
    confirm: impl Fn(&mut R, &str) -> Result<(), CliError>,
) -> Result<Exit, CliError> {
    let mut deadline = Instant::now() + timeout;
    let mut last_progress = vec![String::new(); requests.len()];
    loop {
        let mut done = true;
        for (request, last_text) in requests.iter_mut().zip(&mut last_progress) {
            let progress = match send(request) {
                Ok(progress) => progress,
                Err(error) => match busy(&error) {
                    // A busy leader cannot evaluate the request yet. The client has already retried for a full
                    // operation timeout.
                    Some((_, reason)) => MemberProgress::UnderWay(reason.to_owned()),
                    None => return Err(error.into()),
                },
            };
            let (is_done, text) = match progress {
                MemberProgress::Done(text) => (true, text),
                MemberProgress::UnderWay(text) => (false, text),
                MemberProgress::NeedsConsent(text) => {
                    confirm(request, &text)?;
                    // Do not count the time spent waiting for the user.
                    deadline = Instant::now() + timeout;
                    (false, last_text.clone())
                }
            };
            done &= is_done;
            if *last_text != text && !output.is_json() {
                output.line(&apexkv_client::text::escape(text.as_bytes()))?;
                output.flush()?;
            }
            *last_text = text;
        }
        if done {
            if output.is_json() {
                let mut object = json::object(true, "OK");
                object.insert("text".to_owned(), json!(last_progress));
                output.object(object)?;
            }
            return Ok(Exit::Success);
        }
        if Instant::now() + POLL_INTERVAL > deadline {
            let state = last_progress.join("; ");
            return Err(CliError::Unavailable(format!(
                "not done after {} s, and may still complete: {state}",
                timeout.as_secs()
            )));
        }
        sleep(POLL_INTERVAL);
    }
}

/// Asks the user on the terminal to confirm that the cluster will tolerate fewer failures.
fn confirm(request: &mut MemberRequest, text: &str) -> Result<(), CliError> {
    let MemberRequest::Remove { consent, .. } = request else {
        return Err(Error::Usage(format!("{text}. Nothing was changed")).into());
    };
    output::confirm(text)?;
    *consent = true;
    Ok(())
}

fn member_number(member: &Value) -> u32 {
    member["number"].as_u64().and_then(|number| u32::try_from(number).ok()).unwrap_or(0)
}

fn entries<'a>(status: &'a Value, field: &str) -> &'a [Value] {
    status[field].as_array().map_or(&[], Vec::as_slice)
}

/// What kind of node an address on the command line refers to.
#[derive(Clone, Copy, PartialEq, Eq)]
enum NodeKind {
    Member,
    NewNode,
}

/// Returns the id of the node with this client address, as reported by STATUS or derived from the id. Returns `None` if
/// `address` is itself an id or is unknown.
fn id_for_client_address<'a>(nodes: &'a [EndpointStatus], address: &str, kind: NodeKind) -> Option<&'a str> {
    let statuses = || nodes.iter().filter_map(|(endpoint, status)| Some((endpoint, status.as_ref().ok()?)));
    let all = |field: &'static str| statuses().flat_map(move |(_, status)| entries(status, field));
    if all("members").any(|member| member["id"] == address) {
        return None;
    }
    let default_address = |member: &Value| {
        let (host, port) = member["id"].as_str()?.rsplit_once(':')?;
        Some(format!("{host}:{}", port.parse::<u16>().ok()?.checked_add(CLIENT_PORT_OFFSET)?))
    };
    // Do not guess the default client address for a node whose real one is known.
    let has_known_address =
        |member: &Value| all("peers").any(|peer| peer["id"] == member["id"] && peer["client_addr"].is_string());
    let queried = statuses().find(|(endpoint, _)| *endpoint == address).map(|(_, status)| status);
    let reported = || all("peers").find(|peer| peer["client_addr"] == address);
    // The id of a new node may equal the default client address of a member that actually uses a different one.
    let may_be_meant = |member: &Value| kind == NodeKind::Member || member_number(member) == 0;
    let derived = || {
        all("members").find(|member| {
            may_be_meant(member) && !has_known_address(member) && default_address(member).as_deref() == Some(address)
        })
    };
    queried.or_else(reported).or_else(derived)?["id"].as_str()
}

/// Resolves a node id or client address to the node id.
fn id_of(nodes: &[EndpointStatus], output: &mut Output, name: &str, kind: NodeKind) -> Result<String, CliError> {
    let name = input::address(name).map_err(|reason| Error::Usage(format!("{name}: {reason}")))?;
    let Some(id) = id_for_client_address(nodes, &name, kind) else { return Ok(name) };
    output.note(&format!("{name} is the client address of {}", apexkv_client::text::escape(id.as_bytes())))?;
    Ok(id.to_owned())
}

/// Resolves a node id, client address or member number to the member number.
fn number_of(client: &mut Client, output: &mut Output, name: &str) -> Result<u32, CliError> {
    if let Ok(number) = name.parse() {
        return Ok(number);
    }
    let status = leader_status(client)?;
    let (members, joining): (Vec<&Value>, Vec<&Value>) =
        entries(&status, "members").iter().partition(|member| member_number(member) > 0);
    let is_id = members.iter().any(|member| member["id"] == name);
    let id = if is_id { name.to_owned() } else { id_of(&fetch_statuses(client), output, name, NodeKind::Member)? };
    let numbers: Vec<u32> =
        members.iter().filter(|member| member["id"] == id).map(|member| member_number(member)).collect();
    match numbers[..] {
        [number] => Ok(number),
        [] if joining.iter().any(|node| node["id"] == id) => Err(Error::Usage(format!(
            "{id} is not a member yet, but asks to join: stop it, or admit it with apexkv-client member add {id}"
        ))
        .into()),
        [] => {
            let ids: Vec<&str> = members.iter().filter_map(|member| member["id"].as_str()).collect();
            Err(Error::Usage(format!("there is no member {id}; the members are {}", ids.join(", "))).into())
        }
        // While one machine replaces another, both have the same id.
        _ => Err(Error::Usage(format!(
            "several members have the id {id}: use the member number, see apexkv-client member list"
        ))
        .into()),
    }
}

/// The STATUS of the leader.
fn leader_status(client: &mut Client) -> Result<Value, CliError> {
    // Only the leader serves reads.
    client.get(b"any key will do")?;
    let leader = client.endpoint().unwrap_or_default().to_owned();
    let status = client.status(&leader)?;
    serde_json::from_str(&status)
        .map_err(|error| CliError::WrongResult(format!("{leader} returned a STATUS that is not JSON: {error}")))
}

/// Prints all members and pending join requests.
fn list(client: &mut Client, output: &mut Output) -> Result<Exit, CliError> {
    let mut advice = None;
    let status = match leader_status(client) {
        Ok(status) => status,
        // Without a leader, every node still knows the members.
        Err(error) => {
            let nodes = fetch_statuses(client);
            advice = lost_majority(&nodes);
            first_member(&nodes).filter(|status| !entries(status, "members").is_empty()).ok_or(error)?.clone()
        }
    };
    if output.is_json() {
        let mut object = json::object(true, "OK");
        object.insert("members".to_owned(), status["members"].clone());
        object.insert("quorum".to_owned(), status["quorum"].clone());
        object.insert("feature_level".to_owned(), status["feature_level"].clone());
        output.object(object)?;
        return Ok(Exit::Success);
    }
    for line in table(&status).into_iter().chain(advice) {
        output.line(&line)?;
    }
    Ok(Exit::Success)
}

fn table(status: &Value) -> Vec<String> {
    let mut rows = vec![["MEMBER", "NO", "STATE", "LOG", "HEARD"].map(str::to_owned)];
    for member in entries(status, "members") {
        let text = |field: &str| member[field].as_str().unwrap_or("-").to_owned();
        let count = |field: &str| member[field].as_u64().map_or_else(|| "-".to_owned(), |count| count.to_string());
        let heard = match member["heard_ms"].as_u64() {
            Some(ms) if ms < 2000 => "now".to_owned(),
            Some(ms) => format!("{}s", ms / 1000),
            None => "-".to_owned(),
        };
        rows.push([text("id"), count("number"), text("reason"), count("match_index"), heard]);
    }
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let [id, no, state, log, heard] = std::array::from_fn(width);
    let line = |row: &[String; 5]| {
        let [a, b, c, d, e] = row.each_ref().map(|cell| apexkv_client::text::escape(cell.as_bytes()).to_string());
        format!("{a:id$}  {b:>no$}  {c:state$}  {d:>log$}  {e:>heard$}").trim_end().to_owned()
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    lines.extend(describe_quorum(status));
    lines
}

#[cfg(test)]
mod tests;
