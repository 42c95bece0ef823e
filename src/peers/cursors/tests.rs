use super::*;
use crate::peers::fixture::sites;
use crate::storage::files::record::MAX_KEY;
use apexkv_kit::wait_until;

fn after(key: &[u8]) -> ScanPosition {
    ScanPosition { after: key.into(), fewest_left: 1 }
}

fn knows(cursors: &Cursors, cursor: u64) -> bool {
    cursors.table.lock().find(cursor).is_some()
}

fn copy(from: &Cursors, feed: &mut CursorFeed, to: &Cursors) {
    for state in from.next_batch(feed, usize::MAX) {
        to.learn(state);
    }
}

fn abandon_scans(cursors: &Cursors, count: usize) {
    for _ in 0..count {
        cursors.advance(0, after(b"abandoned"));
    }
}

#[test]
fn the_oldest_cursors_are_evicted() {
    let cursors = Cursors::default();
    let first = cursors.advance(0, after(b"first"));
    let second = cursors.advance(0, after(b"second"));
    abandon_scans(&cursors, CURSORS_MAX - 1);
    assert_eq!(cursors.resume(first), cursors.resume(0));
    assert_eq!(cursors.resume(second), after(b"second"));
    assert_eq!(cursors.restarted_scans.load(Relaxed), 1);
    let long = cursors.advance(0, after(&vec![7; KEY_BYTES_MAX as usize]));
    assert!(!knows(&cursors, second) && knows(&cursors, long));
}

#[test]
fn fast_scans_evict_neither_cursor_of_a_slow_scan_on_any_node() {
    for pages in [2, CURSORS_MAX] {
        let [leader, follower] = <[Cursors; 2]>::default();
        let mut feed = leader.open_feed();
        let previous = leader.advance(0, after(b"previous"));
        let slow = leader.advance(previous, after(b"slow"));
        for _ in 0..CURSORS_MAX / pages {
            let mut fast = 0;
            for _ in 0..pages {
                fast = leader.advance(fast, after(b"fast"));
                copy(&leader, &mut feed, &follower);
            }
            leader.finish(fast);
            copy(&leader, &mut feed, &follower);
        }
        for node in [leader, follower] {
            let unspent = node.next_batch(&mut node.open_feed(), usize::MAX);
            assert_eq!(Vec::from_iter(unspent.iter().map(|state| state.cursor)), [previous, slow]);
        }
    }
}

#[test]
fn abandoned_scans_of_any_node_evict_no_recent_cursor() {
    let [leader, stale] = <[Cursors; 2]>::default();
    abandon_scans(&leader, CURSORS_MAX);
    copy(&leader, &mut leader.open_feed(), &stale);
    let last = leader.advance(0, after(b"last"));
    leader.finish(last);
    let open = leader.advance(0, after(b"open"));
    copy(&stale, &mut stale.open_feed(), &leader);
    assert!(knows(&leader, last) && knows(&leader, open));
}

#[test]
fn links_carry_old_and_new_cursors_with_the_longest_keys() {
    let (sites, bootstrap) = sites(2);
    let first = sites[0].start(1, &bootstrap);
    let sender = &first.peers.shared.cursors;
    let longest = after(&vec![7; MAX_KEY]);
    let old = [(); 3].map(|()| sender.advance(0, longest.clone()));
    let second = sites[1].start(1, &bootstrap);
    let receiver = &second.peers.shared.cursors;
    wait_until("the old cursors arrive", || old.iter().all(|cursor| receiver.resume(*cursor) == longest));
    let new = sender.advance(old[0], after(b"new"));
    wait_until("the new cursor arrives", || receiver.resume(new) == after(b"new"));
}
