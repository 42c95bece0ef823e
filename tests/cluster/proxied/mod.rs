//! Connections through `apexkv proxy`.
//!
//! | file | contents |
//! |---|---|
//! | `tap` | a relay before the nodes that breaks attachments at chosen frames |
//! | `breaks` | the output stays the same wherever an attachment breaks |
//! | `failovers` | leaders that die, freeze or stop |
//! | `ailments` | leaders that crash on a request, refuse writes, drain, or are too old; a new CA |
//! | `hang_ups` | abandoned commands do not run late |
//! | `limits` | when a connection is closed; logins and rights |
//! | `pipelines` | the commands of a pipeline share one commit |
//! | `pushes` | caches, messages and keyspace events |
//! | `replies` | lost replies of any size |
//! | `stops` | a proxy that stops, or loses its cluster |
//! | `trouble` | the log, `/readyz` and the metrics of a proxy in trouble |

mod ailments;
mod breaks;
mod failovers;
mod hang_ups;
mod limits;
mod pipelines;
mod pushes;
mod replies;
mod stops;
mod tap;
mod trouble;
