//! The messages of the etcd API, under the names that etcd 3.6 gives them in its `.proto` files.
//!
//! | file | contents |
//! |---|---|
//! | `schema` | the macros that turn one declaration into a prost struct and a table of its fields |
//! | `types` | the declarations |
//! | `wire` | walks encoded messages, and decodes requests within limits |
//! | `json` | translates between protobuf and the gateway's JSON, by the tables |

mod json;
mod schema;
mod types;
mod wire;

#[cfg(any(test, fuzzing))]
pub(crate) use json::request_from_json;
pub(crate) use json::{JsonReply, request_from_json_within};
pub(crate) use types::*;
pub(crate) use wire::{decode, decode_within, items_max};

#[cfg(test)]
mod tests;
