use super::TopicName;
use crate::runtime::fixture::assert_released_frames;

#[test]
fn this_release_writes_and_understands_the_channel_names_of_0_6_0() {
    let mut names = Vec::new();
    for space in [0, 1, 15] {
        for is_shard in [false, true] {
            let topic = TopicName { space, is_shard, name: b"news" };
            assert_eq!(TopicName::parse(&topic.stored()), topic);
            names.push(topic.stored().into_owned());
        }
    }
    assert_released_frames("0.6.0/channel_names", &names);
}
