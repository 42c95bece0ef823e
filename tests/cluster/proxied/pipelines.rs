//! **The commands of one pipeline share one commit,** and get the replies that they would get one by one.

use super::tap::{CHECKPOINT, Tap, Verdict, start};
use crate::harness::Cluster;
use crate::harness::programs::{FIXTURES, Sender, Step, program, words};
use crate::harness::redis::{Redis, Reply};
use apexkv_kit::resp::{Args, Value};
use apexkv_kit::{rounds, seed};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

/// The node answers the commands of these groups itself, or they change the connection.
const LOCAL_GROUPS: [&str; 4] = ["connection", "server", "cluster", "transactions"];
/// The other commands that may cut a pipeline in two: they block, subscribe, or use more than their own keys.
const CUTTING: &str = "blmove blmpop blpop brpop brpoplpush bzmpop bzpopmax bzpopmin xread xreadgroup wait waitaof \
                       subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe pubsub \
                       keys scan randomkey keyversion eval eval_ro script function";
/// The replies of these commands show versions, clocks, chance, or earlier tests.
const UNSTABLE: &str = "ttl pttl expiretime pexpiretime httl hpttl hexpiretime hpexpiretime keyversion randomkey hrandfield \
                        srandmember zrandmember spop scan xinfo xpending object memory script function wait waitaof dump \
                        subscribe psubscribe ssubscribe unsubscribe punsubscribe sunsubscribe";

fn is_among(step: &Step, names: &str) -> bool {
    names.split_whitespace().any(|name| step.name.split(' ').next() == Some(name))
}

/// Returns a call of each command that needs the leader.
fn steps(rng: &mut StdRng) -> Vec<Step> {
    let mut steps = program(rng, Sender { owner: "owner", home: 0, neighbour: "other", neighbours_home: 1 });
    steps.retain(|step| !LOCAL_GROUPS.contains(&step.group));
    steps
}

fn commands(text: &str) -> Vec<Args> {
    text.split("; ").map(words).collect()
}

fn reset(redis: &mut Redis) {
    redis.values(&commands(&format!("SELECT 0; FLUSHALL; {FIXTURES}")));
}

/// Sends the commands between two writes, and returns whether those always get different entries. On a busy machine, the
/// executor may end any batch for its time.
fn cuts_pipeline(redis: &mut Redis, prepare: impl Fn(&mut Redis), between: &[Args]) -> bool {
    (0..10).all(|_| {
        prepare(redis);
        let replies = redis.values(&[&commands("SET first 1"), between, &commands("INCR last")].concat());
        // The next leader might give another error, so an error may cut any pipeline.
        !replies.iter().any(Value::is_error) && redis.run("KEYVERSION first") != redis.run("KEYVERSION last")
    })
}

/// Counts the checkpoints from now on. Each ends a round trip between the proxy and the leader.
fn count_checkpoints(tap: &Tap) -> Arc<AtomicUsize> {
    let count = Arc::new(AtomicUsize::new(0));
    let counter = Arc::clone(&count);
    tap.set_rule(move |frame| {
        counter.fetch_add(usize::from(frame.kind == CHECKPOINT), SeqCst);
        Verdict::Pass
    });
    count
}

#[test]
fn only_the_listed_commands_cut_a_pipeline() {
    let (cluster, _tap, proxy) = start(Cluster::new(1));
    let mut rng = StdRng::seed_from_u64(seed());
    for mut redis in [proxy.redis(), cluster.nodes[0].redis()] {
        let mut steps = steps(&mut rng);
        steps.retain(|step| {
            !is_among(step, CUTTING) && cuts_pipeline(&mut redis, reset, std::slice::from_ref(&step.args))
        });
        assert!(steps.is_empty(), "{:?}", steps.iter().map(|step| step.name).collect::<Vec<_>>());
    }
}

#[test]
fn a_pipeline_is_cut_only_beyond_the_limits() {
    let (_cluster, _tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    for kib in [20, 63, 65] {
        assert_eq!(redis.run(&format!("SET {kib}KiB {}", "x".repeat(kib << 10))), Reply::ok());
    }
    let repeated = |command: &str, count| vec![command; count].join("; ");
    let keys = |count| " k".repeat(count);
    for (between, is_shared) in [
        (repeated("SELECT 0; SET k 1; PING", 32), true),
        (repeated("GET 20KiB; SET k 1", 32), true),
        (repeated("GET 63KiB", 16), true),
        (repeated("GET 63KiB", 17), false),
        ("GET 65KiB".to_owned(), false),
        (format!("SET k {}; DEL k", "x".repeat(5_000)), true),
        (format!("MSET{}", keys(3_000)), true),
        (format!("MSET{}", keys(4_100)), false),
        ("TIME".to_owned(), false),
    ] {
        assert_eq!(cuts_pipeline(&mut redis, |_| (), &commands(&between)), !is_shared, "{between:.40}");
    }
}

#[test]
fn the_subscriptions_of_a_pipeline_share_one_read_and_one_round_trip() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut redis = proxy.redis();
    assert_eq!(redis.wire("PING"), "+PONG");
    let checkpoints = count_checkpoints(&tap);
    let reads = || cluster.nodes[0].metric("request_duration_seconds_count{kind=\"read\"}");
    let reads_before = reads();
    redis.pipeline(&(0..40).map(|number| format!("SUBSCRIBE user:{number}")).collect::<Vec<_>>());
    assert_eq!(reads() - reads_before, 1);
    // A subscriber also gets a checkpoint each second.
    assert!(checkpoints.load(SeqCst) < 10);
    assert_eq!(cluster.nodes[0].redis().run("PUBLISH user:39 news"), Reply::Number(1));
    assert_eq!(redis.receive().expect("a message"), Reply::texts(&["message", "user:39", "news"]));
    let reads_before = reads();
    redis.run("SUBSCRIBE later");
    assert_eq!(reads() - reads_before, 1, "a command that arrives after the read needs its own");
}

/// The recordings show that single commands get the replies of Redis.
#[test]
fn mixed_pipelines_get_the_replies_of_single_commands_wherever_the_attachment_breaks() {
    let (cluster, tap, proxy) = start(Cluster::new(1));
    let mut rng = StdRng::seed_from_u64(seed());
    let mut direct = cluster.nodes[0].redis();
    let extras = format!("PING; SELECT 1; SET big {}; GET big; SELECT 0; INCR n; GET n; TYPE", "x".repeat(70 << 10));
    for _ in 0..rounds(1, 20) {
        let mut stable = steps(&mut rng);
        stable.retain(|step| !is_among(step, UNSTABLE));
        for chunk in stable.chunks(24) {
            let mut pipeline: Vec<_> = chunk.iter().map(|step| step.args.clone()).chain(commands(&extras)).collect();
            pipeline.shuffle(&mut rng);
            reset(&mut direct);
            let expected: Vec<_> = pipeline.iter().map(|args| direct.value(args.clone())).collect();
            tap.cut_each_frame_in_turn(|broken| {
                reset(&mut direct);
                for ((args, expected), reply) in pipeline.iter().zip(&expected).zip(proxy.redis().values(&pipeline)) {
                    assert_eq!(
                        reply,
                        *expected,
                        "frame {broken}: {:.100}",
                        args.join(&b' ').escape_ascii().to_string()
                    );
                }
            });
        }
    }
}
