//! Fault injection. Data flows from top to bottom:
//!
//! | file | what it does |
//! |---|---|
//! | [`schedule`] | derives from the seed which fault hits which node and when; no I/O |
//! | [`links`] | translates a fault into the links that it affects; no I/O |
//! | [`members`] | replaces, removes and adds a node |
//! | [`restart`] | stops a node with SIGTERM, and waits for its exit |
//! | [`nemesis`] | executes the schedule on a scratch cluster under load |
//! | [`injected`] | the record of an injected fault, for the timeline and the checks; no I/O |

pub(crate) mod injected;
pub(crate) mod links;
pub(crate) mod members;
pub(crate) mod nemesis;
pub(crate) mod restart;
pub(crate) mod schedule;
