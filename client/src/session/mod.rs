//! Exactly-once writes. [`crate::protocol::coordination`] specifies sessions.
//!
//! | file | what it does |
//! |---|---|
//! | `machine` | decides what to send next and what a reply proves; pure |
//! | `exchange` | sends one request, and tells a slow node from a dead one |
//! | `writer` | runs the machine over the network, and falls back to plain writes |

mod exchange;
mod machine;
mod writer;

pub(crate) use writer::SessionWriter;
