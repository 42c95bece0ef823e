//! The protocols of the clients, each in a folder. Only `frontend/protocols.rs` names them.

pub(crate) mod etcd;
pub(crate) mod export;
pub(crate) mod native;
pub(crate) mod resp;
