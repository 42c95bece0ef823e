use super::buffers::{SMALL_BYTES, reserve};
use super::run::{COMMAND_BYTES_MIN, RunMemory};
use super::step::{FREE_STEP_BYTES, Step, cover, cover_or_go_on, patience, pause, try_cover};
use crate::runtime::memory::Claim;
use crate::runtime::memory::fixture::FreeMemory;
use std::io::ErrorKind;
use std::time::Duration;

const MIB: usize = 1 << 20;

#[test]
fn only_a_large_buffer_is_refused_at_the_limit() {
    let _shortage = FreeMemory::set(Claim::Buffer, 0);
    let mut buffer = Vec::new();
    assert!(reserve(&mut buffer, SMALL_BYTES).is_ok());
    let error = reserve(&mut buffer, SMALL_BYTES + 1).expect_err("no memory is free");
    assert_eq!((error.kind(), buffer.capacity()), (ErrorKind::OutOfMemory, 0));
}

#[test]
fn small_work_goes_on_at_the_limit() {
    let _shortage = FreeMemory::set(Claim::Buffer, 0);
    assert!(try_cover(Claim::Request, FREE_STEP_BYTES).is_ok());
    assert!(try_cover(Claim::Request, MIB).is_err());
    assert!(try_cover(Claim::Read, 4 * MIB).is_ok());
    assert!(try_cover(Claim::Read, 40 * MIB).is_err());
    assert!(RunMemory::begin().cover(COMMAND_BYTES_MIN, COMMAND_BYTES_MIN).is_ok());
    assert!(RunMemory::begin().cover(COMMAND_BYTES_MIN + 1, 0).is_err());
}

#[test]
fn a_grant_lasts_until_a_pause_or_the_end_of_the_outermost_step() {
    let is_covered = || {
        let _shortage = FreeMemory::set(Claim::Buffer, 0);
        try_cover(Claim::Request, MIB).is_ok()
    };
    let cover_in_inner_step = || {
        let _inner = Step::begin();
        assert!(try_cover(Claim::Request, MIB).is_ok());
    };
    let outer = Step::begin();
    cover_in_inner_step();
    assert!(is_covered());
    pause();
    assert!(!is_covered());
    cover_in_inner_step();
    drop(outer);
    assert!(!is_covered());
}

#[test]
fn only_a_refusal_ends_the_patience_of_later_requests() {
    const WAIT: Duration = Duration::from_millis(1);
    let _shortage = FreeMemory::set(Claim::Buffer, 0);
    let _step = Step::begin();
    cover_or_go_on(Claim::Request, MIB, WAIT);
    assert_eq!(patience(WAIT), WAIT);
    assert!(cover(Claim::Request, MIB, WAIT).is_err());
    cover_or_go_on(Claim::Request, MIB, WAIT);
    assert_eq!(patience(WAIT), Duration::ZERO);
}

#[test]
fn a_run_needs_room_for_its_copy_but_a_heap_has_none() {
    let _shortage = FreeMemory::set(Claim::Command, 100 << 20);
    assert!(RunMemory::begin().cover(90 * MIB, 0).is_ok());
    assert!(RunMemory::begin().cover(45 * MIB, 45 * MIB).is_ok());
    assert!(RunMemory::begin().cover(55 * MIB, 55 * MIB).is_err());
}
