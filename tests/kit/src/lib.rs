//! What the tests of all ApexKV crates share.
//!
//! | module | provides |
//! |---|---|
//! | [`corpus`] | the replay of a fuzz target's inputs |
//! | [`ports`] | listeners, dead endpoints and the ports of clusters |
//! | [`quantities`] | extreme and malformed durations and sizes |
//! | [`redis`] | a Redis client |
//! | [`resp`] | requests and replies as bytes, and replies with all their details |
//! | `settings` | the seed of a random test, and the length of a long one |
//! | `wait` | polling for a condition |

pub mod corpus;
pub mod ports;
pub mod quantities;
pub mod redis;
pub mod resp;
mod settings;
mod wait;

pub use settings::{fixed_seed, is_thorough, rounds, seed, setting};
pub use wait::{TIMEOUT, wait_for, wait_until};
