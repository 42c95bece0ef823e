//! Caches, messages and keyspace events are right wherever an attachment breaks, and through changes of leader.

use super::tap::{OUTPUT, start};
use crate::clients::blocking::{leader_and_follower, run_all, shown};
use crate::comparison::faults::kill_leader;
use crate::harness::redis::{Redis, assert_closed};
use crate::harness::{Cluster, rounds};
use apexkv_kit::wait_until;

/// Each mode of tracking, and how it reads the key `k` into the cache.
const MODES: [(&str, &str); 5] = [
    ("", "GET k"),
    ("OPTIN", "CLIENT CACHING YES; GET k"),
    ("OPTOUT", "GET k"),
    ("BCAST", "GET k"),
    ("BCAST PREFIX k", "GET k"),
];

/// Sends commands, and receives all up to their last reply.
fn exchange(redis: &mut Redis, commands: &str) {
    let commands: Vec<_> = commands.split("; ").collect();
    redis.send(&commands).expect("the proxy reads");
    let mut replies = std::iter::repeat_with(|| redis.next_wire()).filter(|wire| !wire.contains("invalidate"));
    for command in commands {
        assert!(replies.next().is_some_and(|reply| !reply.starts_with('-')), "{command}");
    }
}

#[test]
fn every_option_of_tracking_has_a_mode_here() {
    let source = include_str!("../../../src/protocols/resp/tracking/options.rs");
    let options: Vec<_> = source.lines().filter_map(|line| line.trim().strip_prefix('"')?.split_once("\" ")).collect();
    assert!(options.len() >= MODES.len(), "the parser of the options has moved");
    for (option, _) in options {
        // The first is added to each mode, and the second closes its connection.
        let is_known = ["NOLOOP", "REDIRECT"].contains(&option) || MODES.iter().any(|(mode, _)| mode.contains(option));
        assert!(is_known, "no test resumes tracking with {option}");
    }
}

#[test]
fn no_cache_stays_stale_when_the_attachment_breaks_at_every_frame_in_turn() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut other = cluster.nodes[0].redis();
    for (number, (mode, read)) in MODES.iter().enumerate() {
        for no_loop in rounds(vec![["", "NOLOOP"][number % 2]], vec!["", "NOLOOP"]) {
            tap.cut_each_frame_in_turn(|_| {
                let mut redis = proxy.redis();
                let options = [*mode, no_loop].join(" ");
                exchange(&mut redis, format!("HELLO 3; CLIENT TRACKING ON {}", options.trim()).trim());
                exchange(&mut redis, read);
                run_all(&mut other, "INCR k");
                assert!(redis.next_wire().contains("invalidate"));
            });
        }
    }
}

/// Writes that take each way into the log.
const WRITES: [&str; 8] = [
    "SET a 1",
    "SET b 1 EX 999",
    "RPUSH q x",
    "MULTI; LPOP q; PUBLISH c between; EXEC",
    "INCR a",
    "MSET a 1 d 2",
    "DEL a b d",
    "PUBLISH c end",
];

fn listen(mut redis: Redis, subscription: &str) -> Redis {
    for command in [subscription, "SUBSCRIBE c"] {
        run_all(&mut redis, command);
    }
    redis
}

fn pushes_to_the_end(listener: &mut Redis) -> Vec<String> {
    let pushes = std::iter::repeat_with(|| shown(&listener.receive().expect("the connection is open")));
    pushes.take_while(|push| push != "[message c end]").collect()
}

#[test]
fn events_and_messages_stay_the_same_when_the_attachment_breaks_at_every_frame_in_turn() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut writer = cluster.nodes[0].redis();
    let [pattern, channel] = ["PSUBSCRIBE __key*", "SUBSCRIBE __keyevent@0__:del"];
    let cases = [("redis", pattern), ("types", pattern), ("redis", channel), ("types", channel)];
    for (names, subscription) in &cases[..rounds(2, cases.len())] {
        run_all(
            &mut writer,
            &format!("CONFIG SET notify-keyspace-events KEA; CONFIG SET keyspace-event-names {names}"),
        );
        let mut pushes_of = |redis: Redis| {
            // The events of earlier writes precede this message, so the listener gets none of them.
            let mut earlier = listen(cluster.nodes[0].redis(), "SUBSCRIBE other");
            run_all(&mut writer, "PUBLISH c end");
            pushes_to_the_end(&mut earlier);
            let mut listener = listen(redis, subscription);
            for write in WRITES {
                run_all(&mut writer, write);
            }
            pushes_to_the_end(&mut listener)
        };
        let expected = pushes_of(cluster.nodes[0].redis());
        assert!(expected.len() > 3, "{expected:?}");
        tap.cut_each_frame_in_turn(|frame| assert_eq!(pushes_of(proxy.redis()), expected, "frame {frame}"));
    }
}

#[test]
fn listeners_and_caches_miss_nothing_at_a_crash_or_a_handover() {
    let (mut cluster, tap, proxy) = start(Cluster::new(3));
    let mut writer = proxy.redis();
    // With these names, no entry lists its events.
    run_all(&mut writer, "CONFIG SET notify-keyspace-events Egx; CONFIG SET keyspace-event-names types");
    let mut listener = listen(proxy.redis(), "PSUBSCRIBE __keyevent*");
    let mut cache = proxy.redis();
    exchange(&mut cache, "HELLO 3; CLIENT TRACKING ON");
    for is_crash in [true, false] {
        exchange(&mut cache, "GET k");
        let trap = tap.trap(|frame| frame.has(OUTPUT, "pmessage"));
        run_all(&mut writer, "SET first 1");
        run_all(&mut writer, "DEL first");
        let lost_events = trap.wait();
        // The TTL of this key passes before the replay, and the key has still been deleted.
        run_all(&mut writer, "SET deleted 1 PX 200");
        let is_deleted = writer.wire("DEL deleted") == ":1";
        run_all(&mut writer, "SET brief 1 PX 200");
        wait_until("the key is removed", || !shown(&writer.run("INFO keyspace")).contains("expires=1"));
        if is_crash {
            kill_leader(&mut cluster);
        } else {
            cluster.transfer_to((cluster.wait_leader().0 + 1) % 3);
        }
        drop(lost_events);
        run_all(&mut writer, "INCR k; PUBLISH c end");
        assert!(cache.next_wire().contains("invalidate"));
        let pushes = pushes_to_the_end(&mut listener);
        let count = |event: &str| pushes.iter().filter(|push| push.ends_with(&format!(":{event}]"))).count();
        assert_eq!([count("del first"), count("expired brief")], [1, 1], "{pushes:?}");
        assert!(count("del deleted") == 1 || !is_deleted, "{pushes:?}");
        cluster.wait_caught_up(cluster.wait_leader().0);
    }
}

#[test]
fn a_listener_is_closed_if_the_settings_have_changed_since_its_cursor() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut writer = cluster.nodes[0].redis();
    for classes in ["Kg", "g"] {
        run_all(&mut writer, "CONFIG SET notify-keyspace-events KEA");
        let listener = listen(proxy.redis(), "PSUBSCRIBE __key*");
        let trap = tap.trap(|frame| frame.has(OUTPUT, "pmessage"));
        run_all(&mut writer, "SET k 1");
        let lost_event = trap.wait();
        run_all(&mut writer, &format!("CONFIG SET notify-keyspace-events {classes}"));
        drop(lost_event);
        assert_closed(listener);
    }
}

#[test]
fn a_counted_message_precedes_the_end_of_its_subscription() {
    let (cluster, _tap, proxy) = start(Cluster::new(3));
    let [leader, follower] = leader_and_follower(&cluster);
    let mut publisher = leader.redis();
    for mut subscriber in [leader.redis(), follower.redis(), proxy.redis()] {
        for end in ["UNSUBSCRIBE c", "UNSUBSCRIBE", "RESET"].repeat(rounds(10, 200)) {
            subscriber.subscribe("c");
            run_all(&mut publisher, "PUBLISH c result");
            assert_eq!(shown(&subscriber.run(end)), "[message c result]", "{end}");
            subscriber.receive().expect("the confirmation follows");
        }
    }
}
