//! The client: its basic operations, and the choice between a plain request (`transport.rs`) and an exactly-once write
//! (`session/`). Starts no threads.

use crate::attempt::{AttemptOutcome, DecodeResponse, Effect, EncodedRequest, Kind, attempt, decode_version, optional};
use crate::backup::{self, Backup};
use crate::builder::Builder;
use crate::error::{Error, FailedAttempt, Failure};
use crate::protocol::{
    AUTH_PUT, BACKUP_OPEN, BACKUP_RECORD, Command, LARGEST_KEY, LARGEST_VALUE, MAX_PING, encode_request,
};
use crate::session::SessionWriter;
use crate::transaction::{Transacted, Transaction, decode_transacted};
use crate::transport::{Request, Transport};
use std::time::{Duration, Instant};

impl Builder {
    /// Builds the client. Fails with [`Error::Usage`] if there is no endpoint, an endpoint is not `host:port`, a
    /// timeout is zero, or the session TTL is out of range.
    pub fn build(self) -> Result<Client, Error> {
        self.validated().map(|settings| Client::over(Transport::new(settings)))
    }
}

/// A blocking client for one cluster. The [crate documentation](crate) explains the possible outcomes of a write.
#[derive(Debug)]
pub struct Client {
    pub(crate) transport: Transport,
    writer: SessionWriter,
    /// The highest version seen in a response. Stale reads require at least this version, so they never go back in
    /// time.
    pub(crate) highest_version: u64,
}

impl Client {
    /// Returns a builder with the default settings and no endpoints.
    pub fn builder() -> Builder {
        Builder::new()
    }

    pub(crate) fn over(transport: Transport) -> Client {
        Client { transport, writer: SessionWriter::default(), highest_version: 0 }
    }

    /// Returns this client's settings, to build a similar client.
    pub fn settings(&self) -> Builder {
        self.transport.settings.clone()
    }

    /// Whether the client has a session, which makes its writes exactly-once. The first write opens one if the cluster
    /// offers them.
    pub fn has_session(&self) -> bool {
        self.writer.has_session()
    }

    /// Stores a value and returns its version. The write is then committed and durable on a majority.
    pub fn set(&mut self, key: &[u8], value: &[u8]) -> Result<u64, Error> {
        let version = self.perform(Command::Set, key, &[value], decode_version)?;
        self.observe_version(version);
        Ok(version)
    }

    /// Reads a value; `None` if the key is absent. Linearizable: the result reflects every write that completed before
    /// the call.
    pub fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        self.perform(Command::Get, key, &[], optional(|_, payload: &[u8]| Ok(payload.to_vec())))
    }

    /// Reads a value with its version; `None` if the key is absent.
    pub fn get_versioned(&mut self, key: &[u8]) -> Result<Option<(u64, Vec<u8>)>, Error> {
        let decode = |_, payload: &[u8]| match payload.split_first_chunk() {
            Some((version, value)) => Ok((u64::from_le_bytes(*version), value.to_vec())),
            None => Err(format!("a GETV response of {} bytes, too short for a version", payload.len())),
        };
        let found = self.perform(Command::Getv, key, &[], optional(decode))?;
        if let Some((version, _)) = &found {
            self.observe_version(*version);
        }
        Ok(found)
    }

    /// Deletes a key and returns the version of the deletion; `None` if the key was absent.
    pub fn delete(&mut self, key: &[u8]) -> Result<Option<u64>, Error> {
        let version = self.perform(Command::Del, key, &[], optional(decode_version))?;
        if let Some(version) = version {
            self.observe_version(version);
        }
        Ok(version)
    }

    /// Stores a value if the key's version is `expected` (0: if the key is absent). Returns the new version, or
    /// [`Error::Conflict`] with the current one.
    pub fn compare_and_set(&mut self, key: &[u8], expected: u64, value: &[u8]) -> Result<u64, Error> {
        let version = self.perform(Command::Cas, key, &[&expected.to_le_bytes(), value], decode_version)?;
        self.observe_version(version);
        Ok(version)
    }

    /// Checks, writes and reads several keys atomically. A failed condition is not an error: it returns
    /// [`Transacted::Refused`].
    ///
    /// A session does not store what a transaction reads. If one that writes and returns key states took effect but its
    /// response was lost, the result is [`Error::Unknown`] with the version in its reason; see
    /// [`Transaction::reads_optional`].
    pub fn transact(&mut self, transaction: &Transaction) -> Result<Transacted, Error> {
        match self.transact_as(Effect::Write, transaction)? {
            Transacted::Done { version, keys } if keys.is_empty() && transaction.needs_keys() && self.has_session() => {
                let reason = format!(
                    "and it did take effect, at version {version}, but the response with the results of its reads was \
                     lost"
                );
                Err(Error::Unknown { endpoint: self.endpoint().unwrap_or_default().to_owned(), reason })
            }
            done => Ok(done),
        }
    }

    /// Starts a backup: a snapshot at one log index that includes every write completed before the call. The backup has
    /// its own connection to the leader, and continues if that node loses leadership.
    pub fn backup(&mut self) -> Result<Backup, Error> {
        let opened = self.perform(Command::Backup, &[], &[&[BACKUP_OPEN]], backup::decode_opened)?;
        let connection = self.transport.connection.take().expect("a successful operation keeps its connection");
        Ok(Backup::new(connection, opened, self.transport.settings.timeout))
    }

    /// Tells the cluster that a backup is safely stored, for the metric `apexkv_last_backup_timestamp_seconds`. `age`
    /// is the time since the call of [`Client::backup`]. Needs feature level 2.
    pub fn record_backup(&mut self, age: Duration) -> Result<(), Error> {
        let kind = Kind { effect: Effect::Harmless, ..Kind::read(Command::Backup) };
        let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
        self.send(&Request { kind, key: &[], value: &[&[BACKUP_RECORD], &age_ms.to_le_bytes()] }, |_, _: &[u8]| Ok(()))
    }

    /// Returns the STATUS of one node as JSON. The node need not be the leader. Does not retry.
    pub fn status(&self, endpoint: &str) -> Result<String, Error> {
        let decode = |_, payload: &[u8]| {
            String::from_utf8(payload.to_vec()).map_err(|_| "a STATUS that is not UTF-8".to_owned())
        };
        self.query_node(endpoint, Command::Status, &[], decode).map(|(_, status)| status)
    }

    /// Returns the STATUS of each configured endpoint, in order; see [`Client::status`].
    pub fn status_all(&self) -> Vec<(String, Result<String, Error>)> {
        self.endpoints().iter().map(|endpoint| (endpoint.clone(), self.status(endpoint))).collect()
    }

    /// Measures the round-trip time of `payload` (up to 1,024 bytes) to one node, which need not be the leader. Uses a
    /// new connection; the time to open it is not included.
    pub fn ping(&self, endpoint: &str, payload: &[u8]) -> Result<Duration, Error> {
        if payload.len() > MAX_PING as usize {
            return Err(Error::Usage(format!("a ping has {} bytes; send at most {MAX_PING}", payload.len())));
        }
        let decode =
            |_, echo: &[u8]| if echo == payload { Ok(()) } else { Err("a PING that returns other bytes".to_owned()) };
        self.query_node(endpoint, Command::Ping, &[payload], decode).map(|(round_trip, ())| round_trip)
    }

    /// Returns the configured endpoints.
    pub fn endpoints(&self) -> &[String] {
        self.transport.route.endpoints()
    }

    /// Returns the endpoint that handled the last operation; `None` before the first response.
    pub fn endpoint(&self) -> Option<&str> {
        self.transport.last_endpoint.as_deref()
    }

    /// Runs one operation: tries one node after another until an attempt succeeds, fails permanently, or the timeout
    /// expires.
    pub(crate) fn perform<T>(
        &mut self,
        command: Command,
        key: &[u8],
        value: &[&[u8]],
        decode: impl DecodeResponse<T>,
    ) -> Result<T, Error> {
        check_sizes(command, key, value)?;
        // Among AUTH requests, only `AUTH_PUT` is a write.
        let is_write = command.is_write() && (command != Command::Auth || value[0] == [AUTH_PUT]);
        let kind = Kind { effect: if is_write { Effect::Write } else { Effect::Read }, ..Kind::read(command) };
        self.send(&Request { kind, key, value }, decode)
    }

    /// Like [`Client::transact`]. `effect` says whether the writes, if there are any, may be repeated without a
    /// session.
    pub(crate) fn transact_as(&mut self, effect: Effect, transaction: &Transaction) -> Result<Transacted, Error> {
        let value: [&[u8]; 1] = [&transaction.encode()];
        check_sizes(Command::Txn, &[], &value)?;
        let effect = if transaction.has_writes() { effect } else { Effect::Read };
        let kind = Kind {
            effect,
            lease: transaction.lease(),
            returns_keys: transaction.returns_keys(),
            ..Kind::read(Command::Txn)
        };
        let done = self.send(&Request { kind, key: &[], value: &value }, decode_transacted)?;
        let (Transacted::Done { version, keys } | Transacted::Refused { current: version, keys, .. }) = &done;
        self.observe_version(keys.iter().map(|key| key.version).fold(*version, u64::max));
        Ok(done)
    }

    fn send<T>(&mut self, request: &Request<'_>, decode: impl DecodeResponse<T>) -> Result<T, Error> {
        let needs_session = request.kind.effect == Effect::Write && request.kind.command != Command::Auth as u8;
        let result = if needs_session && self.transport.settings.exactly_once {
            self.writer.write(&mut self.transport, request, decode)
        } else {
            self.transport.perform(request, decode)
        };
        if let Err(Error::Conflict { current }) = result {
            self.observe_version(current);
        }
        result
    }

    /// Records a version seen in a response.
    pub(crate) fn observe_version(&mut self, version: u64) {
        self.highest_version = self.highest_version.max(version);
    }

    /// Makes one attempt on a new connection to one node, which need not be the leader. Also returns the round-trip
    /// time.
    pub(crate) fn query_node<T>(
        &self,
        endpoint: &str,
        command: Command,
        value: &[&[u8]],
        decode: impl DecodeResponse<T>,
    ) -> Result<(Duration, T), Error> {
        crate::check_endpoint(endpoint).map_err(Error::Usage)?;
        let mut frame = Vec::new();
        encode_request(&mut frame, command, &[], value);
        let started = Instant::now();
        let deadline = started + self.transport.settings.timeout;
        let idle_timeout = self.transport.settings.read_attempt;
        let request = EncodedRequest { kind: Kind::read(command), frame: &frame, deadline, idle_timeout };
        let mut sent = started;
        // A node without a leader may reject the login, but it serves PING and STATUS without one.
        let opened = match self.transport.settings.open(endpoint, false, request.deadline) {
            AttemptOutcome::Retry(Failure::NotLeader { .. } | Failure::Busy(_)) => {
                let mut anonymous = self.settings();
                anonymous.login = None;
                anonymous.open(endpoint, false, deadline)
            }
            opened => opened,
        };
        let outcome = match opened {
            AttemptOutcome::Retry(failure) => AttemptOutcome::Retry(failure),
            AttemptOutcome::Fail(error) => AttemptOutcome::Fail(error),
            AttemptOutcome::Done(mut connection) => {
                sent = Instant::now();
                let (outcome, _) = attempt(&mut connection, &request, decode);
                outcome
            }
        };
        match outcome {
            AttemptOutcome::Done(result) => Ok((sent.elapsed(), result)),
            AttemptOutcome::Fail(error) => Err(error),
            AttemptOutcome::Retry(failure) => {
                let attempts = vec![FailedAttempt { endpoint: endpoint.to_owned(), failure }];
                Err(Error::Unavailable { waited: started.elapsed(), attempts })
            }
        }
    }
}

/// Rejects sizes that no node accepts. A node's flags may set lower limits.
fn check_sizes(command: Command, key: &[u8], value: &[&[u8]]) -> Result<(), Error> {
    let may_lack_key = matches!(
        command,
        Command::Scan | Command::Backup | Command::Txn | Command::Peek | Command::Auth | Command::Member
    );
    if key.is_empty() && !may_lack_key {
        return Err(Error::Usage("the key is empty; a key has at least 1 byte".to_owned()));
    }
    if key.len() > LARGEST_KEY {
        return Err(Error::Usage(format!(
            "the key has {} bytes, the maximum is {LARGEST_KEY}; use a shorter key",
            key.len()
        )));
    }
    let value_length: usize = value.iter().map(|part| part.len()).sum();
    if value_length > LARGEST_VALUE + 8 {
        let remedy = "split the value over several keys";
        return Err(Error::Usage(format!(
            "the value has {value_length} bytes, the maximum is {LARGEST_VALUE}; {remedy}"
        )));
    }
    Ok(())
}

#[cfg(test)]
mod tests;
