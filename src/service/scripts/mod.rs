//! The script cache, SCRIPT KILL, and the grace that timeouts get behind a long script.

pub(crate) mod long_work;
pub(crate) mod running_script;
pub(crate) mod script_cache;
