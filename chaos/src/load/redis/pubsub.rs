//! Publishers of numbered messages, and subscribers that record what arrives. All use one channel.

use super::connection::{RedisClient, RedisConnection, is_closed_by_node};
use super::delivery::{PublishFailure, Published, Received};
use super::findings::RedisFindings;
use super::reply::RedisReply;
use crate::load::session::LoadSettings;
use crate::load::survivors::DisruptionKind;
use parking_lot::Mutex;
use rand::RngExt;
use std::io::Result;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::time::{Duration, Instant};

const PIPELINE_MAX: u64 = 4;
/// Pause between two PINGs of a subscriber, and before it subscribes again.
const PAUSE: Duration = Duration::from_millis(20);
/// How long a short subscription lasts.
const SHORT: Duration = Duration::from_millis(300);
/// After the publishers have stopped, a responsive node has this long to deliver their messages or close the
/// connection.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// One connection of a subscriber.
struct Subscription {
    node: usize,
    /// The messages received, indexed by the publisher's node.
    received: Vec<Received>,
    ended: bool,
}

/// Shared by the publishers and subscribers of all nodes.
pub(super) struct Channel {
    name: String,
    /// The messages published, indexed by the publisher's node.
    published: Vec<Mutex<Published>>,
    publishers_running: AtomicUsize,
    subscriptions: Mutex<Vec<Subscription>>,
}

impl Channel {
    pub(super) fn new(settings: &LoadSettings) -> Channel {
        Channel {
            name: format!("{}-channel", settings.prefix),
            published: settings.endpoints.iter().map(|_| Mutex::default()).collect(),
            publishers_running: AtomicUsize::new(0),
            subscriptions: Mutex::default(),
        }
    }

    /// Publishes until the session ends: single messages, pipelines, and transactions.
    pub(super) fn publish(&self, client: &mut RedisClient<'_>) {
        self.publishers_running.fetch_add(1, SeqCst);
        let published = &self.published[client.node];
        client.repeat(|client, connection| {
            let count = client.random.random_range(1..=PIPELINE_MAX);
            let in_multi = client.random.random_ratio(1, 4);
            // Count the messages before sending them, so that a subscriber that reads the count knows it must receive
            // all later ones.
            let first = published.lock().count;
            published.lock().count += count;
            let texts: Vec<String> = (first..first + count).map(|number| format!("{} {number}", client.node)).collect();
            let mut commands = Vec::new();
            for text in &texts {
                let publish = vec!["PUBLISH", &self.name, text];
                if in_multi {
                    commands.extend([vec!["MULTI"], publish, vec!["EXEC"]]);
                } else {
                    commands.push(publish);
                }
            }
            let replies_per_message = if in_multi { 3 } else { 1 };
            let mut last = connection.send(&commands).map(|()| RedisReply::Nil);
            for number in first..first + count {
                if last.is_ok() {
                    last = connection.receive_last(replies_per_message);
                }
                match last.as_ref().unwrap_or(&RedisReply::Unknown).only() {
                    RedisReply::Number(_) => client.findings.lock().published += 1,
                    other => {
                        client.unexpected("PUBLISH", other);
                        let failure = if matches!(other, RedisReply::Refused(_)) {
                            PublishFailure::Refused
                        } else {
                            PublishFailure::Unknown
                        };
                        published.lock().failed.insert(number, failure);
                    }
                }
            }
            last?;
            Ok(())
        });
        self.publishers_running.fetch_sub(1, SeqCst);
    }

    /// Subscribes until the session ends, resubscribing whenever the connection closes. If `is_short`, the client
    /// itself closes the connection soon, which tests the moment right after SUBSCRIBE.
    pub(super) fn subscribe(&self, client: &mut RedisClient<'_>, is_short: bool) {
        while let Some(mut connection) = client.connect() {
            let command = if client.random.random_ratio(1, 2) { "subscribe" } else { "psubscribe" };
            let began = Instant::now();
            match connection.call(&[&[command, &self.name]]) {
                Ok(RedisReply::List(parts)) if parts.first() == Some(&RedisReply::Text(command.to_owned())) => {
                    let mut received: Vec<_> =
                        self.published.iter().map(|published| Received::new(published.lock().count)).collect();
                    let listened = self.listen(client, &mut connection, &mut received, is_short);
                    if let Err(error) = &listened {
                        client.check_error(error);
                        client.findings.lock().disconnected += 1;
                        if is_closed_by_node(error) && !client.is_proxied() {
                            let during = began..Instant::now();
                            client.session.note_disruption(DisruptionKind::SubscriberClosed, client.node, during);
                        }
                    }
                    self.subscriptions.lock().push(Subscription {
                        node: client.node,
                        received,
                        ended: is_short || listened.is_err(),
                    });
                }
                Ok(other) => client.unexpected(command, &other),
                Err(error) => client.check_error(&error),
            }
            std::thread::sleep(PAUSE);
        }
    }

    fn listen(
        &self,
        client: &RedisClient<'_>,
        connection: &mut RedisConnection,
        received: &mut [Received],
        is_short: bool,
    ) -> Result<()> {
        let mut deadline = is_short.then(|| Instant::now() + SHORT);
        loop {
            let is_late = deadline.is_some_and(|deadline| Instant::now() > deadline);
            receive_until_pong(client, connection, received)?;
            if is_late {
                return Ok(());
            }
            if !client.session.is_writing() && self.publishers_running.load(SeqCst) == 0 {
                if received
                    .iter()
                    .zip(&self.published)
                    .all(|(received, published)| received.is_complete(&published.lock()))
                {
                    return Ok(());
                }
                deadline.get_or_insert_with(|| Instant::now() + DELIVERY_TIMEOUT);
            }
            std::thread::sleep(PAUSE);
        }
    }

    /// Checks all subscriptions, after all clients have stopped.
    pub(super) fn finish(self, settings: &LoadSettings, findings: &mut RedisFindings) {
        for Subscription { node, received, ended } in self.subscriptions.into_inner() {
            findings.subscriptions += 1;
            for ((received, published), publisher) in received.iter().zip(&self.published).zip(&settings.endpoints) {
                if let Err(text) = received.check(&published.lock(), ended) {
                    findings
                        .violation(format!("{}: from the publisher at {publisher}, {text}", settings.endpoints[node]));
                }
            }
        }
    }
}

/// Sends PING and records the messages that arrive before its reply. The PING makes a subscriber time out if its node
/// hangs.
fn receive_until_pong(
    client: &RedisClient<'_>,
    connection: &mut RedisConnection,
    received: &mut [Received],
) -> Result<()> {
    connection.send(&[["PING"]])?;
    loop {
        let reply = connection.receive()?;
        let parts = if let RedisReply::List(parts) = &reply { &parts[..] } else { &[] };
        let message = match parts {
            [RedisReply::Text(kind), _] if kind == "pong" => return Ok(()),
            [RedisReply::Text(kind), .., RedisReply::Text(text)] if kind == "message" || kind == "pmessage" => {
                text.split_once(' ')
            }
            _ => None,
        };
        let parsed = message
            .and_then(|(node, number)| Some((received.get_mut(node.parse::<usize>().ok()?)?, number.parse().ok()?)));
        let Some((received, number)) = parsed else {
            client.unexpected("the PING of a subscriber", &reply);
            return Ok(());
        };
        received.push(number);
        client.findings.lock().received += 1;
    }
}
