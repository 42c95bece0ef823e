use super::*;
use crate::service::budgets::memory::{ClientMemory, Share};
use crate::service::replies::reply_queue::fixture::{FORMAT, queue};

fn connection(channels: &Arc<Channels>, id: u64, share: &Share) -> Subscriptions {
    let subscriber = Subscriber { replies: queue(id).0, caller: Some(Arc::default()) };
    Subscriptions::new(Arc::clone(channels), subscriber, share.reservation())
}

fn names(numbers: std::ops::Range<usize>, width: usize) -> Vec<Box<[u8]>> {
    numbers.map(|number| format!("{number:0width$}").into_bytes().into()).collect()
}

fn add(connection: &mut Subscriptions, kind: SubscriptionKind, names: &[Box<[u8]>]) -> Result<usize, Fault> {
    connection.add(kind, names, FORMAT, StreamPosition::default())?;
    Ok(connection.count())
}

#[test]
fn a_connection_gets_half_of_the_share_until_it_ends() {
    let channels = Arc::default();
    let share = Share::new(20 * (SUBSCRIPTION_OVERHEAD + 2), Arc::default());
    let [mut first, mut second, mut third] = [1, 2, 3].map(|id| connection(&channels, id, &share));
    let refused = add(&mut first, SubscriptionKind::Channel, &names(10..21, 2));
    assert!(refused.is_err_and(|fault| fault.text.contains("use another connection")));
    assert_eq!(add(&mut first, SubscriptionKind::Channel, &[names(0..10, 2), names(0..10, 2)].concat()), Ok(10));
    assert_eq!(add(&mut first, SubscriptionKind::Channel, &names(0..10, 2)), Ok(10));
    assert_eq!(add(&mut second, SubscriptionKind::Pattern, &names(0..10, 2)), Ok(10));
    assert_eq!(add(&mut third, SubscriptionKind::Channel, &names(0..1, 2)), Err(NO_MEMORY.into()));
    drop(first);
    assert_eq!(add(&mut third, SubscriptionKind::Channel, &names(0..1, 2)), Ok(1));
}

#[test]
fn a_compiled_pattern_is_charged() {
    let share = Share::new(8 << 10, Arc::default());
    let mut one = connection(&Arc::default(), 1, &share);
    let fits =
        ["*a", "*b", "c*"].map(|name| add(&mut one, SubscriptionKind::Pattern, &[name.as_bytes().into()]).is_ok());
    assert_eq!(fits, [true, false, true]);
    one.clear();
    assert!(!share.is_above(usize::MAX));
}

#[test]
fn a_small_node_holds_ten_thousand_channels_and_patterns_of_one_connection() {
    let channels = Arc::<Channels>::default();
    let mut one = connection(&channels, 1, &ClientMemory::new(128 << 20).session);
    assert_eq!(add(&mut one, SubscriptionKind::Channel, &names(0..10_000, 53)), Ok(10_000));
    assert_eq!(add(&mut one, SubscriptionKind::Pattern, &names(0..10_000, 53)), Ok(20_000));
    assert_eq!(channels.receivers(&names(77..78, 53)[0]), 2);
    assert_eq!(
        channels.names(b"*777", false, &Access::default(), |_| Ok::<(), ()>(())).map(|names| names.len()),
        Ok(10)
    );
    assert_eq!(channels.names(b"*", false, &Access::default(), |_| Err(())), Err(()));
}
