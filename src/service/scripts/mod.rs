//! The script cache, SCRIPT KILL, the grace that timeouts get behind a long script, and who has caused that wait.

pub(crate) mod holdups;
pub(crate) mod long_work;
pub(crate) mod running_script;
pub(crate) mod script_cache;
