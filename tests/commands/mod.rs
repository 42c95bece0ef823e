//! Redis commands on a node in memory, from the bytes of a request to the bytes of its reply. Only code in the library
//! can build such a node, so these are among its unit tests. What needs a restart, a follower or an expiring key is in
//! `tests/cluster`.
//!
//! | file | contents |
//! |---|---|
//! | `node` | the node |
//! | `recorded` | the recordings in `redis/` |
//! | `replay/` | their format, and how replies are compared |
//! | `families` | hashes, lists, sets and sorted sets: limits, commands that change nothing |
//! | `budgets` | large commands, `--command-time`, `--command-memory`, SCAN in scripts |
//! | `streams` | idle times, approximate trimming, limits |
//! | `collections` | reads while a collection changes |
//! | `dumps` | DUMP and RESTORE |
//! | `fencing` | KEYVERSION |
//! | `field_ttls` | the expiry of fields on access |
//! | `functions` | levels, limits, FUNCTION KILL, the memory of a library |
//! | `long_runs` | SCRIPT KILL; the memory of a script |
//! | `pieces` | large strings that are changed in part |
//! | `refilling` | a node that has dropped its files, and does not know the users |
//! | `replies` | replies that are larger than the memory of their command |
//! | `scans` | scans end while names rise |
//! | `short_space` | which commands of job queues count as those of producers |
//! | `stored_scripts` | what SCRIPT stores and removes, and the limits |
//! | `tools` | COMMAND, OBJECT, MEMORY, CLIENT and CONFIG |
//! | `etcd/`, `events/`, `import/` | recordings that `tests/cluster` replays |

mod budgets;
mod collections;
mod dumps;
mod families;
mod fencing;
mod field_ttls;
mod functions;
mod long_runs;
mod node;
mod pieces;
mod recorded;
mod refilling;
mod replay;
mod replies;
mod scans;
mod short_space;
mod stored_scripts;
mod streams;
mod tools;
