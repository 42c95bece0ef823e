//! Replays the recorded replies of Redis. `tests/differential/redis` has the sources of the commands.

use super::node::MemoryNode;
use super::replay::{Round, path_of};
use crate::service::limits::Limits;
use crate::storage::files::membership::LEVEL_MAX;
use apexkv_kit::rounds;
use std::collections::BTreeSet;

fn replay(node: &MemoryNode, name: &str) {
    for round in Round::read_all(&path_of("redis").join(name)) {
        round.replay(&node.address, &node.address);
    }
}

#[test]
fn strings_in_tiny_pieces_get_the_replies_of_redis() {
    for name in ["bits.txt", "keys.txt", "mixed.txt", "edges.txt", "newer_hashes_and_bits.txt"] {
        for piece_bytes in [1, 3, 8] {
            replay(&MemoryNode::with(Limits { piece_bytes, ..Limits::default() }), name);
        }
    }
}

/// Replays at the highest feature level. A thorough run also tries each level from `oldest` on.
fn replay_from_level(oldest: u32, name: &str) {
    for level in rounds(LEVEL_MAX, oldest)..=LEVEL_MAX {
        eprintln!("feature level {level}");
        replay(&MemoryNode::at_level(level, Limits::default()), name);
    }
}

/// Declares a test for each file in `redis/`, under the oldest feature level that has its commands.
macro_rules! recordings {
    ($([level $level:literal] $($test:ident: $name:literal,)+)+) => {
        $($(#[test]
        fn $test() {
            replay_from_level($level, $name);
        })+)+

        #[test]
        fn each_recording_has_a_test() {
            let files = std::fs::read_dir(path_of("redis")).expect("the folder exists");
            let names: BTreeSet<_> = files.map(|file| file.expect("the folder is readable").file_name()).collect();
            assert_eq!(names, BTreeSet::from([$($($name.into()),+),+]));
        }
    };
}

recordings! {
    [level 2]
    random_commands_on_hashes_get_the_replies_of_redis: "hashes.txt",
    random_commands_on_lists_get_the_replies_of_redis: "lists.txt",
    random_commands_on_sets_get_the_replies_of_redis: "sets.txt",
    random_commands_on_sorted_sets_get_the_replies_of_redis: "sorted_sets.txt",
    random_commands_on_streams_get_the_replies_of_redis: "streams.txt",
    random_commands_on_keys_get_the_replies_of_redis: "keys.txt",
    random_commands_on_bits_get_the_replies_of_redis: "bits.txt",
    random_commands_on_hyperloglogs_get_the_replies_of_redis: "hyperloglog.txt",
    random_calls_of_lua_libraries_get_the_replies_of_redis: "lua.txt",
    random_commands_get_the_replies_of_redis: "mixed.txt",
    edge_cases_get_the_replies_of_redis: "edges.txt",
    edge_cases_of_streams_get_the_replies_of_redis: "stream_edges.txt",
    removing_most_of_a_large_collection_keeps_the_rest_and_the_ttl: "large_removals.txt",
    a_copy_of_a_large_collection_is_independent_of_the_original: "large_copy.txt",
    insertions_that_exhaust_the_positions_of_a_list_keep_its_order_and_ttl: "list_positions.txt",
    a_large_set_of_few_integers_is_sorted: "integer_set.txt",
    a_long_stream_is_trimmed_and_claimed_as_in_redis: "long_stream.txt",
    every_command_of_the_four_families_exists_with_its_arity: "arities.txt",
    each_encoding_of_redis_8_is_restored: "restore.txt",
    [level 4]
    random_commands_on_field_ttls_get_the_replies_of_redis_8: "field_ttls.txt",
    random_functions_get_the_replies_of_redis_8: "functions.txt",
    random_geo_commands_get_the_replies_of_redis_8: "geo.txt",
    newer_commands_on_hashes_and_bits_get_the_replies_of_redis_8: "newer_hashes_and_bits.txt",
    newer_commands_on_streams_get_the_replies_of_redis_8: "newer_streams.txt",
    newer_commands_get_the_replies_of_redis_8: "newer_mixed.txt",
    newer_edge_cases_get_the_replies_of_redis_8: "newer_edges.txt",
}
