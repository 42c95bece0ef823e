//! The fuzz target of the settings file; see `tests/fuzz/internal.rs`.

use super::ConfigFile;
use apexkv_client::input;
use std::path::Path;

/// The input is a file. Each of its values goes through the parser of its flag.
pub(crate) fn settings(bytes: &[u8]) -> bool {
    input::decode(bytes).is_ok_and(|text| ConfigFile::parse(Path::new("apexkv.toml"), &text).is_ok())
}
