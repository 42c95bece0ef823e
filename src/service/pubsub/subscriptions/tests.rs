use super::*;
use crate::service::memory::Share;
use crate::service::reply_queue::fixture::{FORMAT, queue};

fn connection(channels: &Arc<Channels>, id: u64, must_log_in: bool) -> Subscriptions {
    let subscriber = Subscriber { replies: queue(id).0, caller: must_log_in.then(Arc::default) };
    Subscriptions::new(Arc::clone(channels), subscriber, Share::new(usize::MAX, Arc::default()).reservation())
}

fn names(numbers: std::ops::Range<usize>, width: usize) -> Vec<Box<[u8]>> {
    numbers.map(|number| format!("{number:0width$}").into_bytes().into()).collect()
}

#[test]
fn patterns_count_for_all_connections_until_they_end() {
    let channels = Arc::default();
    let [mut one, mut other] = [1, 2].map(|id| connection(&channels, id, true));
    assert!(one.add(TopicKind::Pattern, &names(0..CHANNEL_PATTERNS_MAX, 1), FORMAT, Default::default()).is_ok());
    assert!(other.add(TopicKind::Pattern, &names(0..1, 9), FORMAT, Default::default()).is_err());
    drop(one);
    assert_eq!(other.add(TopicKind::Pattern, &names(0..1, 9), FORMAT, Default::default()), Ok(vec![1]));
}

#[test]
fn sentinel_clients_get_only_a_few_subscriptions() {
    let mut one = connection(&Arc::default(), 1, false);
    assert!(
        one.add(TopicKind::Channel, &names(0..SENTINEL_SUBSCRIPTIONS_MAX + 1, 1), FORMAT, Default::default()).is_err()
    );
    assert!(one.add(TopicKind::Channel, &names(0..SENTINEL_SUBSCRIPTIONS_MAX, 1), FORMAT, Default::default()).is_ok());
    assert!(
        one.add(TopicKind::Pattern, &names(0..1, 1), FORMAT, Default::default()).is_err(),
        "both kinds count together"
    );
}

#[test]
fn a_list_of_channels_is_short_or_an_error() {
    let channels = Arc::<Channels>::default();
    let mut one = connection(&channels, 1, true);
    assert!(one.add(TopicKind::Channel, &names(0..1_000, 1_000), FORMAT, Default::default()).is_ok());
    assert_eq!(channels.names(b"*", 100_000), None);
    assert_eq!(channels.names(b"*77", 100_000).map(|names| names.len()), Some(10));
}
