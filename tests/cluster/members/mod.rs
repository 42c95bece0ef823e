//! Cluster membership: bootstrap, changes, and nodes that must be kept out.
//!
//! | file | covers |
//! |---|---|
//! | `bootstrap` | every start order |
//! | `changes` | replacing machines, growing and shrinking clusters |
//! | `company_ca` | certificates from a CA that also certifies other services |
//! | `founded_file` | no second cluster after all data is lost |
//! | `impostors` | wiped, foreign, copied and rolled-back directories |
//! | `levels` | the feature level of new, upgraded and restored clusters |
//! | `successors` | an old cluster beside one that was restored from it |

mod bootstrap;
mod changes;
mod company_ca;
mod founded_file;
mod impostors;
mod levels;
mod successors;
