//! Compares the etcd API with a real `etcd`, through the JSON gateways.
//!
//! | file | contents |
//! |---|---|
//! | `reference` | the `etcd` |
//! | `generator` | random requests, in etcd's revisions |
//! | `recorder` | makes them at etcd, and writes down its replies and events |

mod generator;
mod recorder;
pub(crate) mod reference;

use crate::comparison::etcd::replay;
use crate::recordings::{check_or_store, with_fresh};
use apexkv_kit::{rounds, seed, setting};

#[test]
fn random_calls_get_the_replies_of_etcd() {
    let seed = seed();
    let round_count = setting("APEXKV_ROUNDS").unwrap_or(rounds(2, 16));
    with_fresh(&format!("etcd-{seed}.txt"), &recorder::record(seed, round_count), replay);
}

#[test]
fn the_recording_has_the_replies_of_etcd() {
    check_or_store("etcd/random.txt", &recorder::record(1, 2));
}
