//! What operators see and do: settings, signals, tools, health and metrics.
//!
//! | file | covers |
//! |---|---|
//! | `settings` | flags, environment and config file; SIGHUP |
//! | `quantities` | extreme durations and sizes, in all three programs |
//! | `setup` | a single node that creates and renews its own certificates |
//! | `startup` | invalid flags, unusable directories, ports in use, corruption |
//! | `stopping` | signals |
//! | `draining` | clients during a planned stop or a removal; readiness |
//! | `admin` | health and metrics over HTTP, during failures |
//! | `browse` | the routes of the data browser, at a follower |
//! | `health` | failure tolerance, INFO, Sentinel and the service manager, during failures |
//! | `margin` | how many voters may fail, with a cut link or a follower that cannot catch up |
//! | `forwarding` | how a broken forwarding link is reported |
//! | `problems` | how a full index, a read-only cluster and a lost majority are reported, and that the advice works |
//! | `memory` | nodes under `ulimit`; memory that goes back to the system |
//! | `memory_limit` | a limit that changes, is hidden or is stated; the connections and values that fit |
//! | `load` | which commands, clients and keys cause the load |
//! | `slow` | how slow requests are reported |
//! | `doctor` | `apexkv doctor`, before the first start and beside a running node |
//! | `tools` | inspecting the directory of a stopped node |

mod admin;
mod browse;
mod doctor;
mod draining;
mod forwarding;
mod health;
mod load;
mod margin;
mod memory;
mod memory_limit;
mod problems;
mod quantities;
mod settings;
mod setup;
mod slow;
mod startup;
mod stopping;
mod tools;
