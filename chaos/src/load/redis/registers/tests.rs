use super::RegisterCommand::{Del, Exec, Get, Incr, Set, SetNx};
use super::*;
use rand_chacha::rand_core::SeedableRng;

const A: usize = 0;
const B: usize = 1;
const N: usize = COUNTER;
const UNKNOWN: &str = "-UNKNOWN";

/// Client, time of sending, key, command and reply. Each reply takes 5 units of time.
type Line<'a> = (usize, u64, usize, RegisterCommand, &'a str);

fn histories(lines: &[Line<'_>]) -> Vec<Vec<RedisOperation>> {
    let mut histories = vec![Vec::new(); 3];
    for &(client, sent, key, command, reply) in lines {
        assert!(
            record(&mut histories[client], key, command, &RedisReply::of(reply), sent, sent + 5),
            "{command:?} {reply}"
        );
    }
    histories
}

fn is_valid(lines: &[Line<'_>]) -> bool {
    let verdict = order::check(&histories(lines), STATES_MAX);
    assert_ne!(verdict, OrderVerdict::Undecided);
    verdict == OrderVerdict::Linearizable
}

#[test]
fn a_stale_read_is_a_violation_unless_it_overlaps_the_write() {
    assert!(is_valid(&[(0, 0, A, Set(1), "+OK"), (1, 5, A, Get, "$-1")]));
    let stale = histories(&[(0, 0, A, Set(1), "+OK"), (1, 6, A, Get, "$-1")]);
    let OrderVerdict::Violation(text) = order::check(&stale, STATES_MAX) else { panic!("the read is stale") };
    assert!(text.contains("a = 1") && text.contains("client 1, 6 to 11: Get on a -> Nil"), "{text}");
    assert_eq!(order::check(&stale, 1), OrderVerdict::Undecided);
}

#[test]
fn only_one_of_two_conflicting_commands_succeeds() {
    assert!(!is_valid(&[(0, 0, A, SetNx(1), "+OK"), (1, 0, A, SetNx(2), "+OK")]));
    assert!(!is_valid(&[(0, 0, A, SetNx(1), "$-1"), (1, 0, A, SetNx(2), "$-1")]));
    assert!(!is_valid(&[(0, 0, N, Incr, ":1"), (1, 0, N, Incr, ":1")]));
    assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, Del, ":1"), (1, 10, A, Del, ":1")]));
    let first = Exec { read: 1, value: 2 };
    let second = Exec { read: 1, value: 3 };
    assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, first, "*1|+OK"), (1, 10, A, second, "*1|+OK")]));
    assert!(is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 10, A, first, "*1|+OK"), (1, 10, A, second, "*-1")]));
}

#[test]
fn a_pipeline_takes_effect_in_order() {
    assert!(!is_valid(&[(0, 0, A, Set(1), "+OK"), (0, 0, A, Get, "$-1")]));
    assert!(!is_valid(&[(0, 0, N, Incr, ":2"), (0, 0, N, Incr, ":1")]));
    assert!(!is_valid(&[(0, 0, A, Get, "+1"), (0, 0, A, Set(1), UNKNOWN)]), "a read has seen a later write");
    let reads = |a| [(0, 0, A, Set(1), "+OK"), (0, 0, B, Set(2), "+OK"), (1, 0, B, Get, "+2"), (1, 0, A, Get, a)];
    assert!(is_valid(&reads("+1")) && !is_valid(&reads("$-1")), "the order holds across keys");
}

#[test]
fn a_refused_write_has_no_effect_and_an_unknown_one_at_most_one() {
    for refusal in ["-NOLEADER", "-OVERLOAD"] {
        assert!(!is_valid(&[(0, 0, A, Set(1), refusal), (1, 10, A, Get, "+1")]));
    }
    assert!(!is_valid(&[(0, 0, A, Exec { read: ABSENT, value: 1 }, "*-1"), (1, 10, A, Get, "+1")]));
    assert!(is_valid(&[(0, 0, A, Set(1), UNKNOWN), (0, 10, A, Get, "$-1"), (1, 20, A, Get, "+1")]));
    assert!(!is_valid(&[(0, 0, A, Set(1), UNKNOWN), (0, 10, A, Del, ":1"), (1, 20, A, Get, "+1")]));
    assert!(!is_valid(&[(1, 0, A, Get, "+1"), (0, 10, A, Set(1), UNKNOWN)]));
    assert!(is_valid(&[(0, 0, N, Incr, UNKNOWN), (1, 10, N, Incr, ":2")]));
    assert!(!is_valid(&[(0, 0, N, Incr, UNKNOWN), (1, 10, N, Incr, ":3")]));
    assert!(is_valid(&[
        (0, 0, A, Set(1), "+OK"),
        (1, 10, A, Del, UNKNOWN),
        (2, 10, A, SetNx(2), UNKNOWN),
        (0, 20, A, Get, "+2")
    ]));
}

#[test]
fn a_reply_that_does_not_fit_its_command_is_rejected() {
    for (command, reply) in
        [(Get, ":1"), (Get, "+OK"), (Set(1), "$-1"), (Del, ":2"), (Incr, "-ERR"), (SetNx(1), "+QUEUED")]
    {
        assert_eq!(command.meaning(&RedisReply::of(reply)), None, "{command:?} {reply}");
    }
}

/// The rules that shorten the search must not reject a valid history.
#[test]
fn what_a_correct_store_answers_is_accepted() {
    for seed in 0..200 {
        let mut random = ChaCha8Rng::seed_from_u64(seed);
        let mut values = [ABSENT; KEYS.len()];
        let mut histories = vec![Vec::new(); 3];
        for now in 1..100 {
            let key = random.random_range(0..KEYS.len());
            let old = values[key];
            let (command, reply, new) = match random.random_range(0..5u32) {
                0 | 1 => (Get, RedisReply::Text(old.to_string()), old),
                _ if key == COUNTER => (Incr, RedisReply::Number(old + 1), old + 1),
                2 => (Set(now), RedisReply::of("+OK"), now),
                3 if old == ABSENT => (SetNx(now), RedisReply::of("+OK"), now),
                3 => (SetNx(now), RedisReply::Nil, old),
                _ => (Del, RedisReply::Number(i64::from(old != ABSENT)), ABSENT),
            };
            let (reply, new) = match random.random_range(0..10u32) {
                0 => (RedisReply::Unknown, old),
                1 => (RedisReply::Unknown, new),
                _ => (reply, new),
            };
            values[key] = new;
            let sent = now.unsigned_abs() / 8 * 8;
            let answered = sent + 10;
            assert!(record(&mut histories[random.random_range(0..3usize)], key, command, &reply, sent, answered));
        }
        assert_eq!(order::check(&histories, STATES_MAX), OrderVerdict::Linearizable, "seed {seed}");
    }
}
