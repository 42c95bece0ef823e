//! A service that refuses every call.

use super::call::{Call, Head, Service};
use super::status::Status;

pub(crate) struct Unserved;

impl Service for Unserved {
    fn open(&mut self, _: Head) -> Result<Box<dyn Call>, Status> {
        Err(Status::NO_LEADER)
    }

    fn must_close(&self) -> bool {
        false
    }

    fn version(&self) -> String {
        "{}".to_owned()
    }

    fn health(&self) -> Result<(), String> {
        Err(Status::NO_LEADER.message.into())
    }
}
