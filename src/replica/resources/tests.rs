use super::*;

fn voter(free: u64, file_bytes: u64) -> VoterResources {
    VoterResources { disk: DiskSpace { free, size: 1_000 }, file_bytes, ..VoterResources::default() }
}

#[test]
fn the_disk_of_a_learner_does_not_count() {
    for (own, expected) in [(Some(voter(900, 1)), 501), (None, 101)] {
        let mut room = DiskRoom::default();
        room.sample(&ClusterResources { own, peers: vec![voter(100, 1), voter(500, 1)] });
        assert_eq!(room.bytes(), Some(expected));
    }
}

#[test]
fn the_smallest_peer_limits_the_memory_until_it_has_been_away_for_a_minute() {
    let with_memory =
        |bytes| VoterResources { memory_bytes: Some(bytes), index_capacity: Some(bytes / 2), ..voter(1, 1) };
    let peers = vec![with_memory(200), with_memory(400), VoterResources::default()];
    let mut cluster = ClusterResources { own: Some(with_memory(100)), peers };
    for (seconds, bytes) in [(59, 200), (60, 400)] {
        cluster.peers[0].age = Duration::from_secs(seconds);
        assert_eq!(cluster.peers_memory_bytes(), Some(bytes));
        assert_eq!(cluster.peers_index_capacity(), Some(bytes / 2));
    }
}

#[test]
fn the_room_includes_the_files_and_shrinks_only_after_a_lasting_loss() {
    let mut room = DiskRoom::default();
    let mut room_after = |free, file_bytes| {
        room.sample(&ClusterResources { own: Some(voter(free, file_bytes)), peers: Vec::new() });
        room.bytes()
    };
    assert_eq!(room_after(500, 0), None);
    assert_eq!(room_after(500, 300), Some(800));
    for _ in 1..ROOM_SAMPLES {
        assert_eq!(room_after(100, 300), Some(800));
    }
    assert_eq!(room_after(100, 300), Some(400));
    assert_eq!(room_after(900, 300), Some(1_000));
}

#[test]
fn a_silent_peer_does_not_stop_producers() {
    for (seconds, stop) in [(4, Some(100)), (5, None)] {
        let peer = VoterResources { index_stop: Some(100), age: Duration::from_secs(seconds), ..voter(1, 1) };
        assert_eq!(ClusterResources { own: None, peers: vec![peer, voter(1, 1)] }.peers_index_stop(), stop);
    }
}
