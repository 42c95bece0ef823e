//! The modules `clients` and `evaluator` of release 0.1.0, as thin wrappers over the request path. They exist for
//! applications that embed the crate. The server does not use them, and nothing else in the crate imports them.

pub mod clients;
pub mod evaluator;
