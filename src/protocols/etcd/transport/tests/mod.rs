//! The transport without a socket. Time passes only when a test says so.
//!
//! | file | covers |
//! |---|---|
//! | `client` | an HTTP/2 client that records what it gets |
//! | `grpc` | calls, metadata, flow control, stopping |
//! | `steering` | a node without a leader |
//! | `threats` | floods, and clients that take memory or time |
//! | `gateway` | HTTP/1.1 and JSON |

mod client;
mod gateway;
mod grpc;
mod steering;
mod threats;

use super::fixture::frames::*;
use super::fixture::{MemoryConnection, is_released};
use crate::protocols::etcd::call::{Method, Step};
use crate::protocols::etcd::status::{Code, Status};
use crate::service::budgets::memory::ClientMemory;
use crate::service::limits::Limits;
use client::{Http2Client, PUT, WATCH};
use std::sync::Arc;
use std::time::Duration;

const INSTANT: Duration = Duration::from_millis(1);

fn plenty() -> ClientMemory {
    ClientMemory::new(1 << 30)
}
