use super::*;
use crate::peers::wire::fixture::test_frames;
use proptest::prelude::*;

test_frames!(OfferFrame, 55..57_u8);

fn decode(frame: Frame) -> Result<OfferFrame> {
    super::decode(&frame)?.ok_or(Error::Protocol("another kind".to_owned()))
}

fn message() -> impl Strategy<Value = OfferFrame> {
    let offer = any::<(u64, u64, bool)>().prop_map(|(record_bytes, hint_bytes, is_checked)| {
        OfferFrame::Offer(Offer { size: SnapshotSize { record_bytes, hint_bytes }, is_checked })
    });
    prop_oneof![offer, Just(OfferFrame::CheckFirst)]
}
