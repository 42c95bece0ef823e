//! `move check` for a Redis: the commands that it has run, its settings, and its keys.

use super::feed::Feed;
use super::health::Health;
use super::link::{Link, Scan};
use crate::cli::transfer::moving::capacity::{self, Capacity};
use crate::cli::transfer::moving::findings::Findings;
use crate::cli::transfer::moving::progress::Progress;
use crate::cli::transfer::moving::scope::beyond_last_database;
use crate::cli::transfer::moving::side::Route;
use crate::cli::transfer::record::{Contents, DATABASES, Record, quote};
use crate::cli::transfer::sink::Sink;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeSet;

/// Operators, replicas and monitoring run these commands. Applications do not depend on them.
const ADMINISTRATIVE: &str = "acl bgrewriteaof bgsave debug failover hotkeys lastsave latency lolwut migrate module \
    pfdebug pfselftest psync replconf replicaof restore-asking save shutdown slaveof sync commandlog post host";
/// EVAL_RO is left out, because a check runs it itself.
const SCRIPTING: [&str; 5] = ["eval", "evalsha", "evalsha_ro", "fcall", "fcall_ro"];
/// A busy collection of this length makes a round take a noticeable time.
const LONG_COLLECTION: usize = 50_000;

pub(in crate::cli::transfer::moving) fn check(route: &Route, progress: &Progress) -> Result<Findings, Stop> {
    let scope = &route.scope;
    let mut source = Link::open(&route.source)?;
    let mut health = Health::new(&mut source)?;
    let mut cluster = Link::open(&route.target)?;
    let mut findings = Findings::default();
    findings.note_target_keys(cluster.count_keys(scope, u64::MAX)?);
    check_commands(&mut source, &mut cluster, &mut findings)?;
    check_settings(&mut source, &mut findings)?;
    if let Err(stop) = source.once(|server| Feed::open(&server.source, &scope.prefix)) {
        findings.warnings.push(stop.message);
    }
    let capacity = Capacity::new(cluster.move_info()?);
    let mut meter = Meter { capacity, findings, progress, database: 0, elements: 0, is_refused: false, longest: None };
    progress.begin("reading keys", source.scope_size(scope)?);
    for database in source.databases(scope)? {
        let keys_before = meter.findings.keys;
        meter.database = database.source;
        let mut scan = Scan::new(database.source, &scope.prefix);
        while let Some(names) = source.next_names(&mut scan)? {
            progress.advance(names.len())?;
            source.read_keys(database.source, names, &mut meter)?;
        }
        if database.target >= DATABASES.into() && meter.findings.keys > keys_before {
            meter.findings.obstacles.push(beyond_last_database(database.source));
        }
    }
    let Meter { capacity, mut findings, longest, .. } = meter;
    if let Some((elements, key)) = longest {
        findings.warnings.push(format!(
            "the {key} has {elements} elements. Each change copies all of them again, so if the key is busy, it sets the \
             pause of the cut-over"
        ));
    }
    health.note(&source.info("default")?);
    findings.warnings.extend(health.eviction_caveat());
    findings.warnings.extend(health.desertion_warning());
    capacity.judge(&mut findings);
    Ok(findings)
}

fn check_commands(source: &mut Link, cluster: &mut Link, findings: &mut Findings) -> Result<(), Stop> {
    let served = BTreeSet::from_iter(cluster.require(&[b"COMMAND", b"LIST"])?.strings().unwrap_or_default());
    let statistics = source.info("commandstats")?;
    let used: BTreeSet<(&str, &str)> = statistics.lines().filter_map(name_and_calls).collect();
    if used.is_empty() {
        findings.warnings.push("the source does not tell which commands it has run; see docs/redis.md".to_owned());
    }
    let mut administrative = Vec::new();
    for (name, calls) in &used {
        let name = name.to_ascii_lowercase();
        let command = name.split('|').next().unwrap_or_default();
        if served.contains(command.as_bytes()) {
            // Only commands for operators lack some of their subcommands.
            if name != command
                && cluster.require(&[b"COMMAND", b"DOCS", name.as_bytes()])?.take(&name).array().is_none()
            {
                administrative.push(name.replace('|', " ").to_uppercase());
            }
        } else if ADMINISTRATIVE.split(' ').any(|known| known == command) {
            administrative.push(name.replace('|', " ").to_uppercase());
        } else {
            findings.obstacles.push(format!(
                "ApexKV lacks the command {} (calls: {calls}); once no application uses it, run CONFIG RESETSTAT at the source",
                name.to_uppercase()
            ));
        }
    }
    if !administrative.is_empty() {
        findings.warnings.push(format!("ApexKV lacks these commands for operators: {}", administrative.join(", ")));
    }
    if used.iter().any(|(name, _)| SCRIPTING.contains(name)) {
        findings.warnings.push(
            "the source runs Lua: see docs/redis.md#transactions-and-scripts for the differences. Its cache of scripts is \
             not copied, so clients get NOSCRIPT, as after a restart"
                .to_owned(),
        );
    }
    Ok(())
}

/// Reads a line of `INFO commandstats`, unless the command has never run.
fn name_and_calls(line: &str) -> Option<(&str, &str)> {
    let (name, counts) = line.strip_prefix("cmdstat_")?.split_once(":calls=")?;
    Some((name, counts.split(',').next().filter(|calls| *calls != "0")?))
}

fn check_settings(source: &mut Link, findings: &mut Findings) -> Result<(), Stop> {
    let info = source.info("default")?;
    if info.field("role") == Some("slave") {
        findings.obstacles.push("the source is a replica, whose data may be old: name its primary".to_owned());
    }
    if let Some(policy) = info.field("maxmemory_policy").filter(|policy| *policy != "noeviction")
        && info.number("maxmemory") > Some(0)
    {
        findings.warnings.push(format!(
            "the source evicts keys ({policy}), and reading them may evict more. ApexKV evicts only strings with a TTL, \
             and only if you turn that on: see docs/redis.md#eviction"
        ));
    }
    let users = source.call(&[b"ACL", b"USERS"])?.strings().unwrap_or_default();
    if users.len() > 1 || !source.side.locate()?.passwords.is_empty() {
        findings.warnings.push(
            "users and passwords are not copied: create them with `apexkv-client user add NAME --secret-from FILE`"
                .to_owned(),
        );
    }
    if let Some(path) = source.setting("unixsocket")?.ok().filter(|path| !path.is_empty()) {
        findings.warnings.push(format!(
            "the source has the Unix socket {path}, and ApexKV has none: its clients need a TCP address"
        ));
    }
    if let Some(classes) = source.setting("notify-keyspace-events")?.ok().filter(|classes| !classes.is_empty()) {
        findings
            .warnings
            .push(format!("settings are not copied: run `apexkv-client config notify-keyspace-events '{classes}'`"));
    }
    Ok(())
}

/// Measures the keys.
struct Meter<'a> {
    capacity: Capacity,
    findings: Findings,
    progress: &'a Progress,
    database: u32,
    /// The elements of the current key so far, and whether that key is named as an obstacle.
    elements: usize,
    is_refused: bool,
    /// The length and the quoted name of the longest collection, if it is long.
    longest: Option<(usize, String)>,
}

impl Sink for Meter<'_> {
    fn store(&mut self, record: Record) -> Result<(), Stop> {
        if record.is_first {
            self.elements = 0;
            self.is_refused = false;
        }
        if let Some(objection) = self.capacity.objection(&record).filter(|_| !self.is_refused) {
            self.is_refused = true;
            self.findings.refuse_key(&quote(self.database, &record.key), &objection);
        }
        if let Contents::Collection(_, elements) = &record.contents {
            self.elements += elements.len();
        }
        if self.elements >= self.longest.as_ref().map_or(LONG_COLLECTION, |(elements, _)| *elements) {
            self.longest = Some((self.elements, quote(self.database, &record.key)));
        }
        capacity::estimate(&record, &mut self.findings);
        Ok(())
    }

    fn remove(&mut self, _: u8, _: &[u8]) -> Result<(), Stop> {
        Ok(())
    }

    fn skip(&mut self, _: &[u8], quoted: &str, reason: &str) -> Result<(), Stop> {
        self.findings.refuse_key(quoted, reason);
        Ok(())
    }

    /// A busy key is no obstacle.
    fn postpone(&mut self, _: &[u8]) -> bool {
        true
    }

    fn warn(&self, text: &str) {
        self.progress.warn(text);
    }
}
