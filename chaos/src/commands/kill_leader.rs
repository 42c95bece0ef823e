//! The `kill-leader` command: finds the leader and kills its process with SIGKILL. If the node runs in a container or
//! on another host, its pid may belong to an unrelated local process, so the process is verified first.

use crate::arguments::EndpointArguments;
use crate::cluster::status::{self, MemberStatus, NodeStatus, STATUS_TIMEOUT};
use crate::error::{EXIT_OK, Error, warn};
use crate::tls;
use rustix::process::{Pid, Signal, kill_process};
use std::io::Write;
use std::net::{TcpListener, ToSocketAddrs};
use std::time::{Duration, Instant};

/// How long to look for a leader, so that an election in progress can finish.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
const POLL: Duration = Duration::from_millis(50);

/// Runs the command and returns the exit code.
pub(crate) fn run(arguments: &EndpointArguments) -> Result<u8, Error> {
    let EndpointArguments { endpoints, tls_dir, user, secret_file, insecure } = arguments;
    tls::configure(endpoints, tls_dir.as_deref(), user.as_deref(), secret_file.as_deref(), *insecure)?;
    let (node, status) = search(endpoints)?;
    let endpoint = &endpoints[node];
    let pid = checked_pid(endpoint, &status)?;
    kill_process(pid, Signal::KILL)
        .map_err(|error| Error::local(format!("kill process {}", pid.as_raw_pid()), error.into()))?;
    let text = format!(
        "Killed the leader {} (clients at {endpoint}): pid {}, term {}",
        status.id,
        pid.as_raw_pid(),
        status.term
    );
    writeln!(std::io::stdout(), "{text}").map_err(|error| Error::local("write to standard output", error))?;
    if let Some(warning) = lost_majority(&status, endpoints) {
        warn(&warning);
    }
    Ok(EXIT_OK)
}

/// Returns a warning if killing the leader left no majority of voters. `leader` is its last status.
fn lost_majority(leader: &NodeStatus, endpoints: &[String]) -> Option<String> {
    // A new leader reports a node that just died as live for one election timeout, so query the node directly too.
    let is_gone = |address: &String| endpoints.contains(address) && status::query(address).is_err();
    let is_down = |voter: &&MemberStatus| {
        voter.id == leader.id || !voter.live || voter.client_address.as_ref().is_some_and(is_gone)
    };
    let voters = || leader.members.iter().filter(|member| member.is_voter);
    let down: Vec<&str> = voters().filter(is_down).map(|voter| voter.id.as_str()).collect();
    let all = voters().count();
    let left = all - down.len();
    let needed = all / 2 + 1;
    if all == 0 || left >= needed {
        return None;
    }
    Some(format!(
        "the cluster has lost its majority: {left} of {all} voters left, {needed} needed. No data is lost, but there \
         is no leader until you start {} again; the terminal of `make cluster` shows the command",
        down.join(" or ")
    ))
}

fn search(endpoints: &[String]) -> Result<(usize, NodeStatus), Error> {
    let deadline = Instant::now() + SEARCH_TIMEOUT;
    loop {
        if let Some(found) = status::find_leader(endpoints) {
            return Ok(found);
        }
        let statuses: Vec<_> = endpoints.iter().map(|endpoint| status::query(endpoint)).collect();
        if Instant::now() + STATUS_TIMEOUT > deadline || statuses.iter().all(Result::is_err) {
            let reasons: Vec<String> = statuses.into_iter().filter_map(Result::err).collect();
            let all = endpoints.join(", ");
            // The client library reports the cause of a failed connection only as text.
            let is_refused = |reason: &String| reason.contains("Connection refused");
            let text = match reasons.len() {
                0 => format!("there is no leader among {all}"),
                count if count == endpoints.len() && reasons.iter().all(is_refused) => {
                    format!("no cluster runs on {all}")
                }
                _ => format!("no leader found among {all}: {}", reasons.join("; ")),
            };
            let remedy = "start a cluster (make cluster), or name its nodes with --endpoints";
            return Err(Error::Unreachable(format!("{text}; {remedy}")));
        }
        std::thread::sleep(POLL);
    }
}

/// Returns the leader's pid after verifying that the process is local and is an ApexKV server.
fn checked_pid(endpoint: &str, status: &NodeStatus) -> Result<Pid, Error> {
    if !is_local(endpoint) {
        return Err(Error::Usage(format!("the leader {endpoint} is on another machine: kill it there")));
    }
    let pid = status.pid.and_then(|pid| Pid::from_raw(i32::try_from(pid).ok()?));
    let pid = pid.ok_or_else(|| {
        Error::Failed(format!("the leader {endpoint} does not report its process id: kill it by hand"))
    })?;
    let name = std::fs::read_to_string(format!("/proc/{}/comm", pid.as_raw_pid()));
    match name {
        Ok(name) if name.starts_with("apexkv") => Ok(pid),
        Ok(name) => {
            let other = format!("process {} is {:?} and not apexkv", pid.as_raw_pid(), name.trim_end());
            Err(Error::Usage(format!("{other}; the leader {endpoint} seems to run in a container: kill it there")))
        }
        Err(_) => Err(Error::Usage(format!(
            "there is no process {} here; the leader {endpoint} seems to run in a container or on another machine: \
             kill it there",
            pid.as_raw_pid()
        ))),
    }
}

/// Returns whether every address of the endpoint is local. Only local addresses can be bound.
fn is_local(endpoint: &str) -> bool {
    let addresses: Vec<_> = endpoint.to_socket_addrs().map(Iterator::collect).unwrap_or_default();
    !addresses.is_empty()
        && addresses.iter().all(|address| address.ip().is_loopback() || TcpListener::bind((address.ip(), 0)).is_ok())
}

#[cfg(test)]
mod tests;
