//! Redis clients. Each node has one client per workload, which stays connected to that node regardless of which node is
//! the leader. If the run has a proxy, all these clients connect to the proxy instead.
//!
//! | file | what it does |
//! |---|---|
//! | `reply` | parses replies, and says what an error means for its command |
//! | `connection` | sends pipelines and reconnects; a running node must not close a connection |
//! | `witness` | records the errors and the close of a connection to the proxy |
//! | `findings` | the counts and violations of all clients |
//! | `counter` | increments the bank's counter, and reads the keys of the mixed clients with KEYS |
//! | `registers` | sends plain and pipelined commands on three shared keys; `order` checks their history |
//! | `accounts` | moves money with WATCH, MULTI and EVALSHA; the sum must not change |
//! | `token` | removes and creates a key that scripts find with KEYS or SCAN; there must never be two |
//! | `unanswered` | detects writes that took effect without a reply |
//! | `pubsub` | publishes and receives numbered messages; `delivery` checks what arrived |
//! | `clients` | starts and stops the threads |
//! | `queues` | job queues and other collections, with threads and findings of their own |

pub(crate) mod accounts;
pub(crate) mod clients;
mod connection;
mod counter;
mod delivery;
pub(crate) mod findings;
mod order;
mod pubsub;
pub(crate) mod queues;
pub(crate) mod registers;
mod reply;
pub(crate) mod token;
pub(crate) mod unanswered;
mod witness;

pub(crate) use connection::insist;
