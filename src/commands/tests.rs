use super::*;
use crate::keyspace::args::Args;
use crate::keyspace::command::WRAPPED_NAMES;
use crate::keyspace::command::flags::BLOCKS;
use crate::keyspace::meter::DirectMeter;
use crate::keyspace::txn::{EntryValue, KeyEntry, KeyspaceView, NewValue, Stop, Txn};
use crate::replica::permissions::Permissions;
use crate::replica::time::ClockSample;
use crate::service::limits::{DIRECT_READ_BYTES_MAX, DIRECT_READ_ELEMENTS_MAX};
use crate::service::replies::reply::Reply;
use crate::service::session::SharedState;
use crate::storage::files::feature::Feature;
use std::sync::Arc;

/// A view with the limits of a client's thread, in which every key has the same string, except that no collection
/// exists.
struct OneString {
    entry: KeyEntry,
    meter: DirectMeter,
}

impl KeyspaceView for OneString {
    fn now(&mut self) -> ClockSample {
        unreachable!("no key expires")
    }

    fn level_for(&self, _: Feature) -> Result<u32, Stop> {
        Ok(2)
    }

    fn get(&mut self, _: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(Some(self.entry.clone()))
    }

    fn get_all(&mut self, keys: &[&[u8]]) -> Result<(u64, Vec<Option<KeyEntry>>), Stop> {
        Ok((1, vec![Some(self.entry.clone()); keys.len()]))
    }

    fn head(&mut self, _: &[u8]) -> Result<Option<KeyEntry>, Stop> {
        Ok(None)
    }

    fn charge(&mut self, elements: usize, bytes: usize) -> Result<(), Stop> {
        self.meter.charge(elements, bytes)
    }
}

/// Runs a command on [`OneString`], and returns its number. Returns `None` if it exceeds the limits.
fn number_within_limits(value: &[u8], line: &str) -> Option<i64> {
    let NewValue { bytes, expires_at, kind, .. } = NewValue::string(value.to_vec(), 0);
    let entry = KeyEntry { version: 1, expires_at, kind, database: 0, value: EntryValue::InMemory(Arc::new(bytes)) };
    let mut view = OneString { entry, meter: DirectMeter::default() };
    let shared = SharedState::default();
    let args = Args::from_parts(&line.split(' ').collect::<Vec<_>>());
    match find(&args[0]).expect("a command").call(&mut Txn::new(&mut view, &Permissions::Root, &shared), &args) {
        Ok(Reply::Int(number)) => Some(number),
        Err(Stop::NeedsExecutor) => None,
        other => panic!("{line:.40}: {other:?}"),
    }
}

#[test]
fn a_clients_thread_copies_only_a_small_part_of_a_large_string() {
    let ones = vec![0xff; 2 * DIRECT_READ_BYTES_MAX];
    for (line, number) in
        [("getbit k 9000001", 1), ("getbit k 90000001", 0), ("bitcount k -3 -1", 24), ("bitpos k 1 70 80 bit", 70)]
    {
        assert_eq!(number_within_limits(&ones, line), Some(number), "{line}");
    }
    for line in ["bitcount k", "bitpos k 0", "bitfield_ro k get u8 0 get u8 16000000"] {
        assert_eq!(number_within_limits(&ones, line), None, "{line}");
        assert!(!find(line.split(' ').next().expect("a name").as_bytes()).expect("a command").has(POINT), "{line}");
    }
    let with_cached_count = [&b"HYLL\x01\0\0\0"[..], &7_u64.to_le_bytes(), &ones].concat();
    assert_eq!(number_within_limits(&with_cached_count, "pfcount k"), Some(7));
}

#[test]
fn the_work_for_each_input_of_a_command_counts_against_its_limits() {
    let empty_sketch = b"HYLL\x01\0\0\0\0\0\0\0\0\0\0\x80\x7f\xff";
    for (count, expected) in [(2, Some(0)), (DIRECT_READ_ELEMENTS_MAX + 1, None)] {
        for command in ["pfcount".to_owned(), format!("sintercard {count}"), format!("zintercard {count}")] {
            assert_eq!(
                number_within_limits(empty_sketch, &format!("{command}{}", " k".repeat(count))),
                expected,
                "{command}"
            );
        }
    }
}

#[test]
fn every_row_is_found_by_its_name_in_any_case() {
    for command in all() {
        assert!(
            find(command.name.to_uppercase().as_bytes()).is_some_and(|found| std::ptr::eq(found, command)),
            "{command:?}"
        );
    }
}

#[test]
fn the_example_in_the_documentation_is_the_real_code() {
    let example: Vec<&str> = include_str!("mod.rs").lines().skip_while(|line| *line != "//! ```text").skip(1).collect();
    let example = example.iter().take_while(|line| **line != "//! ```").map(|line| line.get(4..).unwrap_or_default());
    let example = example.collect::<Vec<_>>().join("\n");
    let (row, function) = example.split_once("\n\n").expect("a row and a function");
    assert!(include_str!("mod.rs").contains(&format!("\n    {row}\n")) && include_str!("keys.rs").contains(function));
}

#[test]
fn the_log_of_slow_requests_can_name_every_blocking_command() {
    let mut names: Vec<&str> = all().filter(|command| command.has(BLOCKS)).map(|command| command.name).collect();
    names.sort_unstable();
    assert_eq!(names, WRAPPED_NAMES);
}
