//! The behaviour of `apexkv-client` that scripts rely on: exit codes, the bytes on standard output, and JSON objects.

#[path = "../fake/mod.rs"]
mod fake;
mod program;
mod running;

mod backups;
mod bench;
mod deletes;
mod exit_codes;
mod keys;
mod leases;
mod lenient_input;
mod locks;
mod nodes;
mod releases;
mod shell;
mod users;
mod watches;
