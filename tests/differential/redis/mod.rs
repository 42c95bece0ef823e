//! Compares the replies to commands, and the contents after them, with those of a real `redis-server`.
//!
//! | file | contents |
//! |---|---|
//! | `reference` | the `redis-server` |
//! | `case` | a command, and the rule for its reply |
//! | `recorder` | runs cases at Redis, and writes down its replies |
//! | `contents` | cases that read all keys |
//! | `generators` | random cases, one file for each family of commands |
//! | `edges`, `newer_edges` | chosen cases, for Redis 7.2 and 8 |
//! | `events` | keyspace events |
//! | `dumps` | DUMP and RESTORE |

pub(crate) mod case;
pub(crate) mod contents;
mod dumps;
mod edges;
mod events;
mod generators;
mod newer_edges;
pub(crate) mod recorder;
pub(crate) mod reference;

use self::case::args;
use self::generators::{Generator, families};
use self::recorder::Recorder;
use self::reference::{Reference, Release};
use crate::comparison::faults::{replay_after_fault, start_cluster};
use crate::comparison::replay::session::{Mode, Role};
use crate::comparison::replay::{Round, path_of};
use crate::harness::Cluster;
use crate::recordings::{check_or_store, with_fresh};
use apexkv_kit::redis::Redis;
use apexkv_kit::{rounds, seed, setting};

/// The random commands in the recording of a family, for each unit of its weight.
const FAMILY_COMMANDS: usize = 180;
/// The random commands in each of the four rounds of the mixed recording.
const MIXED_COMMANDS: usize = 700;

/// Records some random commands that are sent together, and returns their number.
fn record_group(recorder: &mut Recorder, generator: &mut Generator) -> usize {
    let mode = generator.pick(&[Mode::Alone, Mode::Pipeline, Mode::Pipeline, Mode::Multi, Mode::Multi, Mode::Script]);
    let length = generator.number(1..=if mode == Mode::Alone { 3 } else { 24 });
    let cases: Vec<_> = (0..length).map(|_| generator.case(mode)).collect();
    recorder.use_connection(generator.pick(&[2, 3]), generator.pick(&[Role::Leader, Role::Follower]));
    recorder.record(mode, &cases);
    cases.len()
}

/// Records the contents, at least `count` random commands, and the contents again.
fn record_round(recorder: &mut Recorder, generator: &mut Generator, count: usize) {
    contents::record(recorder, Role::Leader);
    let mut sent = 0;
    while sent < count {
        sent += record_group(recorder, generator);
    }
    contents::record(recorder, Role::Follower);
}

#[test]
fn random_commands_get_the_replies_of_redis_across_faults() {
    compare_across_faults(Release::Seven);
}

#[test]
fn newer_commands_get_the_replies_of_redis_8_across_faults() {
    compare_across_faults(Release::Eight);
}

fn compare_across_faults(release: Release) {
    let seed = seed();
    let round_count = setting("APEXKV_ROUNDS").unwrap_or(rounds(4, 16));
    let commands = setting("APEXKV_COMMANDS").unwrap_or(rounds(2_000, 5_000));
    let mut cluster = start_cluster();
    let reference = Reference::of(release, &cluster);
    let mut generator = Generator::new(release, seed, None);
    for number in 0..round_count {
        let mut recorder = Recorder::unabridged(&reference);
        record_round(&mut recorder, &mut generator, commands);
        with_fresh(&format!("redis-{}-{seed}-{number}.txt", release.number()), &recorder.text, |path| {
            replay_after_fault(&mut cluster, number, &Round::read_all(path)[0]);
        });
    }
}

/// Records a file from an empty Redis.
fn record_file(reference: &Reference, name: &str, record: impl FnOnce(&mut Recorder)) {
    reference.connect().pipeline(&["FLUSHALL", "FUNCTION FLUSH"]);
    let mut recorder = Recorder::new(reference);
    record(&mut recorder);
    check_or_store(&format!("redis/{name}.txt"), &recorder.text);
}

#[test]
fn the_recordings_of_random_commands_have_the_replies_of_redis() {
    record_families(Release::Seven, "mixed", MIXED_COMMANDS);
}

#[test]
fn the_recordings_of_newer_commands_have_the_replies_of_redis_8() {
    record_families(Release::Eight, "newer_mixed", MIXED_COMMANDS / 3);
    let scratch = Cluster::new(1);
    let reference = Reference::of(Release::Eight, &scratch);
    record_file(&reference, "newer_edges", newer_edges::record);
    record_file(&reference, "restore", |recorder| {
        dumps::record(recorder);
        contents::record(recorder, Role::Leader);
    });
}

/// Records each family, and then all together in the file `mixed`.
fn record_families(release: Release, mixed: &str, commands_per_round: usize) {
    let scratch = Cluster::new(1);
    let reference = Reference::of(release, &scratch);
    for (seed, family) in (1..).zip(families(release)) {
        let mut generator = Generator::new(release, seed, Some(family));
        let count = family.weight as usize * FAMILY_COMMANDS;
        record_file(&reference, family.name, |recorder| record_round(recorder, &mut generator, count));
    }
    let mut generator = Generator::new(release, 0, None);
    record_file(&reference, mixed, |recorder| {
        record_round(recorder, &mut generator, commands_per_round);
        for _ in 0..3 {
            recorder.next_round();
            record_round(recorder, &mut generator, commands_per_round);
        }
    });
}

#[test]
fn the_recordings_of_edge_cases_have_the_replies_of_redis_and_of_a_node() {
    let cluster = Cluster::for_redis(1, &[]);
    let address = &cluster.nodes[0].client_address;
    let reference = Reference::start(&cluster);
    for (name, record) in edges::ALL {
        record_file(&reference, name, |recorder| {
            record(recorder);
            contents::record(recorder, Role::Leader);
        });
        Redis::connect(address).expect("the client port is open").value(args!["FLUSHALL"]);
        Round::read_all(&path_of(&format!("redis/{name}.txt")))[0].replay(address, address);
    }
}
