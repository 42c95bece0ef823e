//! Compares keyspace events with those of Redis.

use super::case::{Case, args};
use super::edges::cases;
use super::generators::Generator;
use super::record_group;
use super::recorder::Recorder;
use super::reference::{Reference, Release};
use crate::comparison::faults::{replay_after_fault, start_cluster};
use crate::comparison::replay::Round;
use crate::comparison::replay::session::{Mode, Role};
use crate::harness::Cluster;
use crate::recordings::{check_or_store, with_fresh};
use apexkv_kit::{rounds, seed, setting};

/// Each event at least once, and commands that send none. No key is left.
const COMMANDS: &str = "
    set k 1; set k 1 nx; set k 1 ex 9999; set k 2 keepttl; set k 2 nx keepttl; set k 3 ex 9999 get; getex k persist
    getex k persist; getex k pxat 4000000000000; getex k pxat 4000000000000; persist k; expire k 9999; expire k -1
    set k 1 exat 1; setex k 9999 1; set k 1 exat 1; setnx k 1; decr k; incrbyfloat k 1; append k 0; setrange k 0 2
    getset k 1; rename k k; rename k a; renamenx a k; copy k a; copy k a; move a 1; getdel k; getdel k; mset a 1 b 2
    msetnx a 1 c 1; msetex 2 b 1 a 1 ex 9999; del a b c; setbit k 1 0; setbit k 1 0; bitfield k set u8 0 1 set u8 0 2
    bitop not a k; bitop not a none; delex k; pfadd p a; pfadd p a; pfmerge p; rpush l a b c d e; lpush l a
    lset l 0 x; linsert l after x y; lrem l 0 y; lrem l 0 y; ltrim l 0 -1; lpop l 0; rpop l; blpop l 1
    lmove l l left right; rpoplpush l m; lmpop 1 m left; sort l alpha store m; sort none store m; ltrim l 1 0
    sadd s a b c; sadd s a; sunionstore t s; smove s t a; srem s b; sinterstore u s t; sdiffstore u t s
    sdiffstore u s t; smove s u c; spop u; zadd z 1 a 2 b 3 c 4 d 5 e 6 f; zadd z 1 a; zincrby z 1 f
    zrangestore y z 0 1; zunionstore y 1 z; zinterstore y 1 z; zdiffstore y 1 z; zdiffstore y 2 z z; zrem z a
    zpopmin z; bzpopmax z 1; zremrangebyrank z 0 0; zremrangebyscore z 4 4; zremrangebylex z - +; geoadd g 1 1 a
    georadius g 1 1 1 km store y; geosearchstore y g frommember a byradius 1 km; hset h a 1; hsetnx h a 1
    hsetnx h b 1; hincrby h a 1; hincrbyfloat h a 1; hgetdel h fields 1 b; hdel h a; xadd x maxlen 0 1 a b
    xsetid x 1; xadd x 2 a b; xgroup create x g 0; xgroup setid x g 0; xreadgroup group g c streams x >; xack x g 2
    xgroup createconsumer x g d; xgroup delconsumer x g c; xgroup delconsumer x g c; xdel x 2; xgroup destroy x g
    hsetex h ex 9999 fields 2 a 1 b 2; hpersist h fields 1 a; hpersist h fields 1 a; hexpire h 9999 fields 1 a
    hgetex h persist fields 1 a; hexpire h 0 fields 1 a; hsetex h ex 0 fields 1 b 1; flushall";

/// Nothing may have happened since the last events were recorded.
fn enable(recorder: &mut Recorder, classes: &str) {
    recorder.record(Mode::Events, &[Case::new(args!["CONFIG SET notify-keyspace-events", classes])]);
}

fn record_events(recorder: &mut Recorder) {
    recorder.record(Mode::Events, &[Case::new(args!["PING"])]);
}

#[test]
fn random_commands_send_the_events_of_redis_across_faults() {
    let seed = seed();
    let commands = setting("APEXKV_COMMANDS").unwrap_or(rounds(1_500, 5_000));
    for release in [Release::Seven, Release::Eight] {
        let mut cluster = start_cluster();
        let reference = Reference::of(release, &cluster);
        let mut generator = Generator::new(release, seed, None);
        for (number, classes) in ["EA", "Ez$l", "Ezgh", "EA"].into_iter().enumerate() {
            let mut recorder = Recorder::unabridged(&reference);
            enable(&mut recorder, classes);
            let mut sent = 0;
            while sent < commands {
                sent += record_group(&mut recorder, &mut generator);
                record_events(&mut recorder);
            }
            with_fresh(&format!("events-{}-{seed}-{number}.txt", release.number()), &recorder.text, |path| {
                replay_after_fault(&mut cluster, number, &Round::read_all(path)[0]);
            });
        }
    }
}

#[test]
fn the_recordings_of_events_have_those_of_redis_8() {
    let scratch = Cluster::new(1);
    let reference = Reference::of(Release::Eight, &scratch);
    let mut recorder = Recorder::unabridged(&reference);
    recorder.use_connection(2, Role::Follower);
    for (classes, mode) in [("EA", Mode::Alone), ("EA", Mode::Multi), ("Ez$", Mode::Pipeline)] {
        enable(&mut recorder, classes);
        for line in COMMANDS.trim().lines() {
            recorder.record(mode, &cases(line));
            record_events(&mut recorder);
        }
    }
    check_or_store("events/chosen.txt", &recorder.text);
}
