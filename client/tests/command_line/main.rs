//! The behaviour of `apexkv-client` that scripts rely on: exit codes, the bytes on standard output, and JSON objects.

#[path = "../fake/mod.rs"]
mod fake;
mod program;

mod backups;
mod bench;
mod endings;
mod keys;
mod nodes;
mod releases;
mod shell;
mod typed;
mod users;
