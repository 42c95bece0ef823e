//! Scans end while new names keep appearing ahead of their cursors.

use super::node::MemoryNode;
use apexkv_kit::redis::{Redis, Reply};
use std::ops::Range;

/// `CURSOR` stands for the cursor.
const SCAN: &str = "SCAN CURSOR MATCH job:*";
const SCAN_IN_SCRIPT: &str = "EVAL return(redis.call('SCAN',ARGV[1],'COUNT',10)) 0 CURSOR";

/// Runs `command` with `item` for each job. `JOB` in `item` stands for the job's name.
fn change(redis: &mut Redis, command: &str, item: &str, jobs: Range<usize>) {
    let items: Vec<_> = jobs.map(|number| item.replace("JOB", &format!("job:{number:08}"))).collect();
    let reply = redis.run(&format!("{command} {}", items.join(" ")));
    assert!(!matches!(reply, Reply::Error(_)), "{command}: {reply:?}");
}

fn next_page(redis: &mut Redis, scan: &str, cursor: &mut String) -> Vec<Reply> {
    let mut reply = redis.run(&scan.replace("CURSOR", cursor));
    let Reply::List(parts) = &mut reply else { panic!("{scan}: {reply:?}") };
    let [Reply::Text(next), Reply::List(names)] = &mut parts[..] else { panic!("{scan}: {reply:?}") };
    cursor.clone_from(next);
    std::mem::take(names)
}

/// Scans 500 jobs, of which 15 are replaced after each page. One more job stays, and sorts after all others.
fn count_pages(redis: &mut Redis, [scan, add, item, remove]: [&str; 4]) -> usize {
    change(redis, add, item, 0..500);
    change(redis, add, item, 99_999_999..100_000_000);
    let mut cursor = "0".to_owned();
    let mut names = Vec::new();
    for page in 0..100 {
        names.extend(next_page(redis, scan, &mut cursor));
        if cursor == "0" {
            assert!(names.contains(&Reply::text("job:99999999")), "{scan}");
            return page + 1;
        }
        let oldest = 15 * page;
        change(redis, add, item, oldest + 500..oldest + 515);
        change(redis, remove, "JOB", oldest..oldest + 15);
    }
    panic!("{scan} does not end");
}

#[test]
fn a_scan_of_rising_keys_takes_no_more_pages_than_one_of_fixed_keys() {
    for scan in [SCAN, SCAN_IN_SCRIPT] {
        let node = MemoryNode::start();
        let mut redis = node.redis();
        for database in [15, 0, 1] {
            redis.run(&format!("SELECT {database}"));
            let pages = count_pages(&mut redis, [scan, "MSET", "JOB 1", "DEL"]);
            assert!((50..=51).contains(&pages), "{scan} takes {pages} pages in database {database}");
        }
    }
}

#[test]
fn a_scan_of_rising_members_ends() {
    let node = MemoryNode::start();
    count_pages(&mut node.redis(), ["HSCAN h CURSOR", "HSET h", "JOB 1", "HDEL h"]);
    count_pages(&mut node.redis(), ["SSCAN s CURSOR", "SADD s", "JOB", "SREM s"]);
    count_pages(&mut node.redis(), ["ZSCAN z CURSOR", "ZADD z", "1 JOB", "ZREM z"]);
}

#[test]
fn growth_beyond_the_cap_of_a_page_is_carried_over() {
    for (scan, added, expected) in [(SCAN, 10_500, [10_000, 510, 10]), (SCAN_IN_SCRIPT, 1_500, [1_010, 500, 10])] {
        let node = MemoryNode::start();
        let mut redis = node.redis();
        let mut cursor = "0".to_owned();
        change(&mut redis, "MSET", "JOB 1", 0..100);
        next_page(&mut redis, scan, &mut cursor);
        change(&mut redis, "MSET", "JOB 1", 100..100 + added);
        for length in expected {
            assert_eq!(next_page(&mut redis, scan, &mut cursor).len(), length, "{scan}");
        }
    }
}

#[test]
fn keys_outside_the_scanned_range_do_not_enlarge_a_page() {
    let node = MemoryNode::start();
    let mut redis = node.redis();
    for database in [0, 1] {
        let mut cursor = "0".to_owned();
        redis.run(&format!("SELECT {database}"));
        change(&mut redis, "MSET", "JOB 1", 0..100);
        next_page(&mut redis, SCAN, &mut cursor);
        redis.pipeline(&["MSET a 1 job: 1 z 1", "COPY a job:z DB 2"]);
        assert_eq!(next_page(&mut redis, SCAN, &mut cursor).len(), 10);
    }
}
