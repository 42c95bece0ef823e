//! The cluster as requests see it.
//!
//! | file | contents |
//! |---|---|
//! | `node_view`, `topology`, `etcd_urls` | the members and their addresses |
//! | `standing` | whether clients should wait for a leader here, or try another node |
//! | `drain` | how far this node has come in sending its clients away |
//! | `clock` | the leader time |
//! | `archivers` | how far continuous backups have come |

pub(crate) mod archivers;
pub(crate) mod clock;
pub(crate) mod drain;
pub(crate) mod etcd_urls;
pub(crate) mod node_view;
pub(crate) mod standing;
pub(crate) mod topology;
