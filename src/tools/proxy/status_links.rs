//! The threads that follow the nodes' reports. All members report, so a frozen leader is left as soon as its successor
//! serves.

use super::choice::{Answer, Choice, Decision};
use super::link::{Backoff, Link, sleep};
use super::shared::Proxy;
use super::view::{ClusterView, NodeAddress, SILENCE_MAX};
use crate::connection::attachment::frames::{FrameKind, HEADER_BYTES, OPENING, Report, Service, read_frame};
use crate::net::sockets::describe;
use crate::raft::NodeId;
use crate::runtime::notices::Notices;
use crate::storage::files::fields::Malformed;
use apexkv_client::tls::session::invalid;
use rand::seq::SliceRandom;
use rustix::net::RecvFlags;
use std::io::{self, ErrorKind};
use std::net::{SocketAddr, ToSocketAddrs};
use std::time::{Duration, Instant};

/// How often an endpoint is asked while no leader is known.
const ENDPOINT_INTERVAL: Duration = Duration::from_millis(250);
/// How often it is asked otherwise. The next start of the proxy depends on the endpoints.
const CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// A member is sought at the endpoints so many times, before its own address gets the next try.
const ENDPOINT_DIALS: usize = 8;
/// While the leader is known, that happens only this often. All proxies seek a dead member, at the others' expense.
const SEEK_INTERVAL: Duration = Duration::from_secs(10);
/// A member that restarts is back sooner.
const WARNING_DELAY: Duration = Duration::from_secs(10);
const OTHER_CLUSTER: &str = "this node belongs to another cluster; one proxy serves one cluster";

/// Asks an endpoint for the members whenever no leader is known. Never returns.
pub(super) fn follow_endpoint(proxy: &Proxy, endpoint: &str) {
    let notices = Notices::default();
    let mut check_at = Instant::now();
    loop {
        if proxy.look(ClusterView::is_searching) || Instant::now() >= check_at {
            check_at = Instant::now() + CHECK_INTERVAL;
            if let Err(error) = ask_endpoint(proxy, endpoint) {
                proxy.reach.failed_endpoints.lock().insert(endpoint.to_owned());
                if notices.changed(endpoint, &describe(&error)) {
                    log::warn!(target: "proxy_endpoint", "{endpoint}: {}", describe(&error));
                }
            } else {
                proxy.reach.failed_endpoints.lock().remove(endpoint);
            }
        }
        std::thread::sleep(ENDPOINT_INTERVAL);
    }
}

fn ask_endpoint(proxy: &Proxy, endpoint: &str) -> io::Result<()> {
    let asked = ask(proxy, endpoint);
    if let Ok((_, address, None)) = &asked {
        proxy.update(|view| view.learn_of_old_node(address, Instant::now()));
    }
    let answer = asked.as_ref().ok().and_then(|(_, address, report)| Some((address, report.as_ref()?)));
    let is_own = |report: &Report| proxy.look(|view| view.route.cluster == Some(report.cluster));
    if let Some((address, report)) = answer {
        proxy.update(|view| view.learn(report, address, false, Instant::now()));
    }
    if proxy.look(ClusterView::is_choosing) {
        choose_cluster(proxy, endpoint, answer);
        return asked.map(drop);
    }
    *proxy.reach.choice.lock() = Choice::default();
    *proxy.reach.conflict.lock() = None;
    if answer.is_some_and(|(_, report)| !is_own(report)) {
        return Err(invalid(OTHER_CLUSTER));
    }
    asked.map(drop)
}

/// Takes an endpoint's answer, and then a cluster, if the answers so far allow that.
fn choose_cluster(proxy: &Proxy, endpoint: &str, answer: Option<(&NodeAddress, &Report)>) {
    let answer = answer.map(|(address, report)| {
        let has_rival = proxy.reach.choice.lock().knows_other_than(report.cluster);
        let has_leader = has_rival.then(|| has_leader(proxy, report));
        Answer { report: report.clone(), address: address.clone(), has_leader }
    });
    let mut choice = proxy.reach.choice.lock();
    choice.record(endpoint, answer, Instant::now());
    let mut conflict = None;
    match choice.decide(&proxy.settings.endpoints, Instant::now()) {
        Decision::Wait => {}
        Decision::Take(Answer { report, address, .. }) => {
            *choice = Choice::default();
            proxy.update(|view| view.learn(&report, &address, true, Instant::now()));
        }
        Decision::Refuse(one, other) => {
            conflict = Some(format!(
                "two clusters serve at the endpoints, {one:032x} and {other:032x}; stop one, or take its nodes out of \
                 --endpoints"
            ));
            proxy.update(ClusterView::begin_outage);
        }
    }
    let before = std::mem::replace(&mut *proxy.reach.conflict.lock(), conflict.clone());
    if let Some(conflict) = conflict.filter(|_| before.is_none()) {
        log::error!(target: "proxy_route", "{conflict}");
    }
}

/// Whether the node of this report, or another member of its cluster, serves.
fn has_leader(proxy: &Proxy, report: &Report) -> bool {
    let serves = |other: &Report| other.cluster == report.cluster && other.service != Service::None;
    let mut others = report.members.iter().filter(|(node, address)| *node != report.node && !address.is_empty());
    serves(report)
        || others.any(|(_, address)| matches!(ask(proxy, address), Ok((_, _, Some(other))) if serves(&other)))
}

/// Keeps a status link to a node for as long as that node is a member.
pub(super) fn follow_member(proxy: &Proxy, member: NodeId) {
    let mut backoff = Backoff::default();
    let mut endpoints = proxy.settings.endpoints.iter().cycle();
    let mut seek_at = Instant::now();
    let notices = Notices::default();
    while let Some(own_address) = proxy.look(|view| view.members.get(&member).cloned()) {
        let mut follow_at = |name: &str| {
            let began = Instant::now();
            let followed = follow(proxy, name, member);
            proxy.reach.linked_members.lock().remove(&member);
            let has_answered = matches!(followed, Ok(true));
            if has_answered {
                notices.trust(&own_address);
                notices.settled(&own_address);
            } else if let Err(error) = followed
                && name == own_address
                && notices.doubt(name) >= WARNING_DELAY
                && notices.changed(name, &describe(&error))
            {
                log::warn!(target: "proxy_unreachable",
                    "the member at {name} is unreachable: {}; if it runs, check the network, because it may lead next",
                    describe(&error));
            }
            if has_answered && began.elapsed() > SILENCE_MAX {
                backoff = Backoff::default();
            }
            std::thread::sleep(backoff.next_pause());
            has_answered
        };
        let has_answered = follow_at(&own_address);
        let is_due = Instant::now() >= seek_at || proxy.look(ClusterView::is_searching);
        if has_answered || !is_due || proxy.settings.endpoints.contains(&own_address) {
            continue;
        }
        seek_at = Instant::now() + SEEK_INTERVAL;
        for endpoint in endpoints.by_ref().take(ENDPOINT_DIALS) {
            let has_answered = follow_at(endpoint);
            if has_answered {
                break;
            }
        }
    }
}

/// Opens a status link, and returns its first report. A release that has no status links gives none.
fn ask(proxy: &Proxy, name: &str) -> io::Result<(Link, NodeAddress, Option<Report>)> {
    let (mut link, address) = dial(proxy, name)?;
    link.unsent.tail().extend_from_slice(OPENING);
    FrameKind::StatusRequest.put(&[], link.unsent.tail());
    let report = next_report(&mut link)?;
    Ok((link, address, report))
}

/// Takes one report from the node at `name`. If that is the `wanted` member, takes all its reports, and returns true.
fn follow(proxy: &Proxy, name: &str, wanted: NodeId) -> io::Result<bool> {
    let (mut link, address, first) = ask(proxy, name)?;
    let Some(first) = first else {
        if proxy.settings.endpoints.iter().any(|endpoint| endpoint == name) {
            proxy.update(|view| view.learn_of_old_node(&address, Instant::now()));
        }
        return Ok(false);
    };
    let learn = |report: &Report| proxy.update(|view| view.learn(report, &address, false, Instant::now()));
    let is_in_cluster = || proxy.look(|view| view.route.cluster == Some(first.cluster));
    learn(&first);
    if !is_in_cluster() {
        return Err(invalid(OTHER_CLUSTER));
    }
    if wanted != first.node {
        return Ok(false);
    }
    proxy.reach.linked_members.lock().insert(first.node);
    while let Ok(Some(report)) = next_report(&mut link) {
        learn(&report);
        if !is_in_cluster() || !proxy.look(|view| view.members.contains_key(&first.node)) {
            return Ok(true);
        }
    }
    proxy.update(|view| view.lose(first.node));
    Ok(true)
}

/// Resolves a name, and dials its addresses in random order.
fn dial(proxy: &Proxy, name: &str) -> io::Result<(Link, NodeAddress)> {
    let mut all: Vec<SocketAddr> = name.to_socket_addrs()?.collect();
    all.shuffle(&mut rand::rng());
    let mut failure = io::Error::other("the name resolves to no address");
    for resolved in all {
        let address = NodeAddress { name: name.to_owned(), resolved };
        let tls = proxy.tls.lock().clone();
        match Link::dial(&address, tls, SILENCE_MAX, &|| true) {
            Ok(link) => return Ok((link, address)),
            Err(error) => failure = error,
        }
    }
    Err(failure)
}

/// Returns `None` if the node's release does not know the opening.
fn next_report(link: &mut Link) -> io::Result<Option<Report>> {
    let deadline = Instant::now() + SILENCE_MAX;
    let foreign = |Malformed(found)| invalid(format!("this is no client port of ApexKV: it has sent {found}"));
    let mut received = Ok(());
    loop {
        if let [b'-', refusal @ ..] = link.received.bytes() {
            let refusal = String::from_utf8_lossy(refusal);
            let line = refusal.lines().next().unwrap_or_default();
            return if line.starts_with("ERR unknown subcommand") { Ok(None) } else { Err(invalid(line)) };
        }
        if let Some((_, payload)) = read_frame(link.received.bytes()).map_err(foreign)? {
            let report = Report::read(payload).map_err(foreign)?;
            link.received.consume(HEADER_BYTES + payload.len());
            return Ok(Some(report));
        }
        received?;
        link.send()?;
        let left = deadline.checked_duration_since(Instant::now()).ok_or(ErrorKind::TimedOut)?;
        sleep([link.poll_entry(true)], Some(left));
        received = link.receive(RecvFlags::DONTWAIT);
    }
}
