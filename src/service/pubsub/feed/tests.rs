use super::*;
use crate::service::replies::reply_queue::fixture::queue;

const OLD: Leader = Leader { node: Some(NodeId(1)), term: 5, known_sequence: 0 };

/// Which of two subscribers, with the sequence numbers 1 and 2, are open after `events`.
fn survivors(events: impl FnOnce(&Feed)) -> [bool; 2] {
    let feed = Feed::default();
    assert!(feed.follow(OLD));
    let subscribers = [1, 2].map(|id| Arc::new(Subscriber { replies: queue(id).0, caller: None }));
    assert!(subscribers.iter().all(|subscriber| feed.confirm(
        subscriber,
        FeedUse::Everything,
        subscriber.replies.id(),
        OLD.term
    )));
    events(&feed);
    subscribers.map(|subscriber| !subscriber.replies.with(|slots| slots.is_closed()))
}

#[test]
fn a_subscriber_survives_only_a_complete_handover_to_a_successor_that_knew_it() {
    let cases =
        [(true, 6, 2, [true, true]), (true, 6, 1, [true, false]), (true, 7, 2, [false; 2]), (false, 6, 2, [false; 2])];
    for (has_marker, term, known_sequence, expected) in cases {
        let open = survivors(|feed| {
            feed.end(if has_marker { OLD } else { Leader { term: OLD.term - 1, ..OLD } });
            assert!(feed.follow(Leader { node: Some(NodeId(2)), term, known_sequence }));
            assert!(!feed.follow(OLD), "a late message of the old leader is dropped");
        });
        assert_eq!(open, expected, "marker: {has_marker}, term {term}, known_sequence {known_sequence}");
    }
}

#[test]
fn only_a_broken_link_to_the_serving_leader_closes_subscribers() {
    assert_eq!(survivors(|feed| feed.interrupt(NodeId(1))), [false; 2]);
    assert_eq!(survivors(|feed| feed.interrupt(NodeId(2))), [true; 2]);
    let after_marker = |feed: &Feed| {
        feed.end(OLD);
        feed.interrupt(NodeId(1));
    };
    assert_eq!(survivors(after_marker), [true; 2]);
}
