//! The public API of apexkv-client, apexkv-chaos, apexkv in 0.2.0, where it is new. Written by `generate.py`; do not edit.

const _: () = { fn probe(a: apexkv_client::Builder, b: bool) -> apexkv_client::Builder { <apexkv_client::Builder>::exactly_once(a, b) } };
const _: () = { fn probe(a: apexkv_client::Builder, b: std::time::Duration) -> apexkv_client::Builder { <apexkv_client::Builder>::session_ttl(a, b) } };
const _: () = { use apexkv_client::Cancel; };
const _: () = { fn probe() -> apexkv_client::Cancel { <apexkv_client::Cancel>::new() } };
const _: () = { fn probe(a: &apexkv_client::Cancel) { <apexkv_client::Cancel>::cancel(a) } };
const _: () = { fn probe(a: &apexkv_client::Cancel) -> bool { <apexkv_client::Cancel>::is_cancelled(a) } };
const _: () = { fn probe(_: &apexkv_client::Cancel) { fn has<X: Clone + Default + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Cancel>() } };
const _: () = { use apexkv_client::Changes; };
const _: () = { fn probe(value: apexkv_client::Changes) { match value {
        apexkv_client::Changes { revision: f0, events: f1, resynchronized: f2, state: f3, .. } => { let _: u64 = f0; let _: Vec<apexkv_client::Event> = f1; let _: bool = f2; let _: Option<apexkv_client::Snapshot> = f3; }
    } } };
const _: () = { fn probe(_: &apexkv_client::Changes) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Changes>() } };
const _: () = { fn probe(a: &apexkv_client::Client) -> bool { <apexkv_client::Client>::has_session(a) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: std::time::Duration) -> Result<(), apexkv_client::Error> { <apexkv_client::Client>::record_backup(a, b) } };
const _: () = { fn probe(a: &apexkv_client::Client) -> Vec<(String, Result<String, apexkv_client::Error>)> { <apexkv_client::Client>::status_all(a) } };
const _: () = { fn probe(a: &apexkv_client::Client, b: std::time::Duration) -> Result<apexkv_client::Lease, apexkv_client::Error> { <apexkv_client::Client>::lease(a, b) } };
const _: () = { fn probe(a: &apexkv_client::Client, b: &[u8], c: std::time::Duration) -> Result<apexkv_client::Lock, apexkv_client::Error> { <apexkv_client::Client>::lock(a, b, c) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &[u8]) -> Result<Option<apexkv_client::Pair>, apexkv_client::Error> { <apexkv_client::Client>::leader(a, b) } };
const _: () = { fn probe(a: &apexkv_client::Client, b: &[u8], c: &[u8], d: std::time::Duration) -> Result<apexkv_client::Registration, apexkv_client::Error> { <apexkv_client::Client>::register(a, b, c, d) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: std::time::Duration) -> Result<apexkv_client::LeaseId, apexkv_client::Error> { <apexkv_client::Client>::grant_lease(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: apexkv_client::LeaseId) -> Result<std::time::Duration, apexkv_client::Error> { <apexkv_client::Client>::renew_lease(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: apexkv_client::LeaseId) -> Result<(), apexkv_client::Error> { <apexkv_client::Client>::revoke_lease(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &[u8], c: &[u8], d: apexkv_client::LeaseId) -> Result<u64, apexkv_client::Error> { <apexkv_client::Client>::set_leased(a, b, c, d) } };
const _: () = { fn probe(a: &mut apexkv_client::Client) -> Result<apexkv_client::MemberProgress, apexkv_client::Error> { <apexkv_client::Client>::upgrade(a) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: Option<std::time::Duration>) -> Result<apexkv_client::MemberProgress, apexkv_client::Error> { <apexkv_client::Client>::enable_read_leases(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client) -> Result<apexkv_client::MemberProgress, apexkv_client::Error> { <apexkv_client::Client>::disable_read_leases(a) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &[u8]) -> Result<u64, apexkv_client::Error> { <apexkv_client::Client>::count(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &apexkv_client::WatchOptions) -> Result<apexkv_client::Watch, apexkv_client::Error> { <apexkv_client::Client>::watch(a, b) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &[u8]) -> Result<apexkv_client::Snapshot, apexkv_client::Error> { <apexkv_client::Client>::snapshot(a, b) } };
const _: () = { fn probe<'this>(a: &'this mut apexkv_client::Connection, b: std::time::Instant, c: std::time::Duration) -> std::io::Result<apexkv_client::Response<'this>> { <apexkv_client::Connection>::receive_while_alive(a, b, c) } };
const _: () = { fn probe(value: apexkv_client::Error) { match value {
        apexkv_client::Error::Conflict { current: f0 } => { let _: u64 = f0; }
        apexkv_client::Error::Refused { status: f0, endpoint: f1, message: f2 } => { let _: apexkv_client::protocol::Status = f0; let _: String = f1; let _: String = f2; }
        apexkv_client::Error::Unavailable { waited: f0, attempts: f1 } => { let _: std::time::Duration = f0; let _: Vec<apexkv_client::FailedAttempt> = f1; }
        apexkv_client::Error::Unknown { endpoint: f0, reason: f1 } => { let _: String = f0; let _: String = f1; }
        apexkv_client::Error::Usage(f0) => { let _: String = f0; }
        apexkv_client::Error::LeaseLost { lease: f0, reason: f1, .. } => { let _: apexkv_client::LeaseId = f0; let _: String = f1; }
        apexkv_client::Error::NotAcquired { waited: f0, .. } => { let _: std::time::Duration = f0; }
        apexkv_client::Error::Cancelled => {}
        _ => {}
    } } };
const _: () = { use apexkv_client::Event; };
const _: () = { fn probe(value: apexkv_client::Event) { match value {
        apexkv_client::Event { key: f0, value: f1, version: f2, .. } => { let _: Vec<u8> = f0; let _: Option<Vec<u8>> = f1; let _: u64 = f2; }
    } } };
const _: () = { fn probe(_: &apexkv_client::Event) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Event>() } };
const _: () = { use apexkv_client::Lease; };
const _: () = { fn probe(a: &apexkv_client::Lease) -> apexkv_client::LeaseId { <apexkv_client::Lease>::id(a) } };
const _: () = { fn probe(a: &apexkv_client::Lease) -> apexkv_client::LeaseMonitor { <apexkv_client::Lease>::monitor(a) } };
const _: () = { fn probe(a: &apexkv_client::Lease, b: &[u8], c: &[u8]) -> Result<u64, apexkv_client::Error> { <apexkv_client::Lease>::set(a, b, c) } };
const _: () = { fn probe(a: apexkv_client::Lease) -> Result<(), apexkv_client::Error> { <apexkv_client::Lease>::revoke(a) } };
const _: () = { fn probe(a: &apexkv_client::Lease, b: &[u8]) -> Result<apexkv_client::Lock, apexkv_client::Error> { <apexkv_client::Lease>::lock(a, b) } };
const _: () = { fn probe(a: &apexkv_client::Lease, b: &[u8], c: &[u8]) -> Result<apexkv_client::Lock, apexkv_client::Error> { <apexkv_client::Lease>::campaign(a, b, c) } };
const _: () = { fn probe(a: &apexkv_client::Lease, b: &apexkv_client::LockOptions) -> Result<apexkv_client::Lock, apexkv_client::Error> { <apexkv_client::Lease>::acquire(a, b) } };
const _: () = { fn probe(_: &apexkv_client::Lease) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Lease>() } };
const _: () = { use apexkv_client::LeaseId; };
const _: () = { fn probe(a: u64) -> Option<apexkv_client::LeaseId> { <apexkv_client::LeaseId>::new(a) } };
const _: () = { fn probe(a: apexkv_client::LeaseId) -> u64 { <apexkv_client::LeaseId>::get(a) } };
const _: () = { fn probe(_: &apexkv_client::LeaseId) { fn has<X: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + std::fmt::Debug + std::fmt::Display + std::hash::Hash>() {} has::<apexkv_client::LeaseId>() } };
const _: () = { use apexkv_client::LeaseMonitor; };
const _: () = { fn probe(a: &apexkv_client::LeaseMonitor) -> std::time::Duration { <apexkv_client::LeaseMonitor>::ttl(a) } };
const _: () = { fn probe(a: &apexkv_client::LeaseMonitor) -> std::time::Duration { <apexkv_client::LeaseMonitor>::remaining(a) } };
const _: () = { fn probe(a: &apexkv_client::LeaseMonitor) -> Result<(), apexkv_client::Error> { <apexkv_client::LeaseMonitor>::check(a) } };
const _: () = { fn probe(a: &apexkv_client::LeaseMonitor, b: std::time::Duration, c: std::time::Duration) -> bool { <apexkv_client::LeaseMonitor>::wait_until(a, b, c) } };
const _: () = { fn probe(a: &apexkv_client::LeaseMonitor, b: std::time::Duration) -> Option<apexkv_client::Error> { <apexkv_client::LeaseMonitor>::wait_lost(a, b) } };
const _: () = { fn probe(_: &apexkv_client::LeaseMonitor) { fn has<X: Clone + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::LeaseMonitor>() } };
const _: () = { use apexkv_client::Lock; };
const _: () = { fn probe(a: &apexkv_client::Lock) -> u64 { <apexkv_client::Lock>::token(a) } };
const _: () = { fn probe<'this>(a: &'this apexkv_client::Lock) -> &'this [u8] { <apexkv_client::Lock>::key(a) } };
const _: () = { fn probe(a: &apexkv_client::Lock) -> apexkv_client::Transaction { <apexkv_client::Lock>::condition(a) } };
const _: () = { fn probe(a: &apexkv_client::Lock) -> Result<(), apexkv_client::Error> { <apexkv_client::Lock>::check(a) } };
const _: () = { fn probe(a: &apexkv_client::Lock) -> apexkv_client::LeaseMonitor { <apexkv_client::Lock>::monitor(a) } };
const _: () = { fn probe(a: apexkv_client::Lock) -> Result<(), apexkv_client::Error> { <apexkv_client::Lock>::release(a) } };
const _: () = { fn probe(_: &apexkv_client::Lock) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Lock>() } };
const _: () = { use apexkv_client::LockOptions; };
const _: () = { fn probe(a: &[u8]) -> apexkv_client::LockOptions { <apexkv_client::LockOptions>::new(a) } };
const _: () = { fn probe(a: apexkv_client::LockOptions, b: usize) -> apexkv_client::LockOptions { <apexkv_client::LockOptions>::slots(a, b) } };
const _: () = { fn probe(a: apexkv_client::LockOptions, b: &[u8]) -> apexkv_client::LockOptions { <apexkv_client::LockOptions>::value(a, b) } };
const _: () = { fn probe(a: apexkv_client::LockOptions, b: std::time::Duration) -> apexkv_client::LockOptions { <apexkv_client::LockOptions>::timeout(a, b) } };
const _: () = { fn probe(a: apexkv_client::LockOptions, b: &apexkv_client::Cancel) -> apexkv_client::LockOptions { <apexkv_client::LockOptions>::cancel(a, b) } };
const _: () = { fn probe(_: &apexkv_client::LockOptions) { fn has<X: Clone + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::LockOptions>() } };
const _: () = { use apexkv_client::MAX_RESPONSE_PAYLOAD; };
const _: () = { const _: usize = apexkv_client::MAX_RESPONSE_PAYLOAD; const _: () = assert!(apexkv_client::MAX_RESPONSE_PAYLOAD == 75_497_472usize); };
const _: () = { use apexkv_client::MemberRequest; };
const _: () = { use apexkv_client::Registration; };
const _: () = { fn probe(a: &apexkv_client::Registration) -> bool { <apexkv_client::Registration>::is_registered(a) } };
const _: () = { fn probe(a: &apexkv_client::Registration) -> Result<(), apexkv_client::Error> { <apexkv_client::Registration>::check(a) } };
const _: () = { fn probe(a: apexkv_client::Registration) -> Result<(), apexkv_client::Error> { <apexkv_client::Registration>::deregister(a) } };
const _: () = { fn probe(_: &apexkv_client::Registration) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Registration>() } };
const _: () = { use apexkv_client::Snapshot; };
const _: () = { fn probe(value: apexkv_client::Snapshot) { match value {
        apexkv_client::Snapshot { revision: f0, pairs: f1, .. } => { let _: u64 = f0; let _: Vec<apexkv_client::Pair> = f1; }
    } } };
const _: () = { fn probe(_: &apexkv_client::Snapshot) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Snapshot>() } };
const _: () = { fn probe(a: apexkv_client::Transaction, b: &[u8], c: &[u8], d: apexkv_client::LeaseId) -> apexkv_client::Transaction { <apexkv_client::Transaction>::set_leased(a, b, c, d) } };
const _: () = { fn probe(a: apexkv_client::Transaction) -> apexkv_client::Transaction { <apexkv_client::Transaction>::reads_optional(a) } };
const _: () = { use apexkv_client::Watch; };
const _: () = { fn probe(a: &mut apexkv_client::Watch) -> Result<apexkv_client::Changes, apexkv_client::Error> { <apexkv_client::Watch>::wait(a) } };
const _: () = { fn probe(a: &mut apexkv_client::Watch, b: std::time::Duration) -> Result<Option<apexkv_client::Changes>, apexkv_client::Error> { <apexkv_client::Watch>::wait_timeout(a, b) } };
const _: () = { fn probe(a: &apexkv_client::Watch) -> u64 { <apexkv_client::Watch>::revision(a) } };
const _: () = { fn probe(a: &apexkv_client::Watch) -> bool { <apexkv_client::Watch>::is_established(a) } };
const _: () = { fn probe<'this>(a: &'this apexkv_client::Watch) -> Option<&'this str> { <apexkv_client::Watch>::endpoint(a) } };
const _: () = { fn probe(_: &apexkv_client::Watch) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::Watch>() } };
const _: () = { use apexkv_client::WatchOptions; };
const _: () = { fn probe(a: &[u8]) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::prefix(a) } };
const _: () = { fn probe(a: &[u8]) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::key(a) } };
const _: () = { fn probe(a: apexkv_client::WatchOptions, b: u64) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::after(a, b) } };
const _: () = { fn probe(a: apexkv_client::WatchOptions) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::with_state(a) } };
const _: () = { fn probe(a: apexkv_client::WatchOptions) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::keys_only(a) } };
const _: () = { fn probe(a: apexkv_client::WatchOptions, b: &apexkv_client::Cancel) -> apexkv_client::WatchOptions { <apexkv_client::WatchOptions>::cancel(a, b) } };
const _: () = { fn probe(_: &apexkv_client::WatchOptions) { fn has<X: Clone + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::WatchOptions>() } };
const _: () = { fn probe(a: &apexkv_client::backup::Header, b: &[u8]) -> [u8; 48] { <apexkv_client::backup::Header>::encode_before(a, b) } };
const _: () = { use apexkv_client::backup::level_of; };
const _: () = { fn probe(a: &[u8]) -> Option<u32> { apexkv_client::backup::level_of(a) } };
const _: () = { use apexkv_client::backup::level_record; };
const _: () = { fn probe(a: u32) -> Vec<u8> { apexkv_client::backup::level_record(a) } };
const _: () = { use apexkv_client::backup_file::BackupSummary; };
const _: () = { use apexkv_client::input; };
const _: () = { use apexkv_client::input::address; };
const _: () = { fn probe(a: &str) -> Result<String, String> { apexkv_client::input::address(a) } };
const _: () = { use apexkv_client::input::clean_secret; };
const _: () = { fn probe(a: &[u8]) -> Option<Vec<u8>> { apexkv_client::input::clean_secret(a) } };
const _: () = { use apexkv_client::input::decode; };
const _: () = { fn probe(a: &[u8]) -> Result<String, String> { apexkv_client::input::decode(a) } };
const _: () = { use apexkv_client::input::duration_warning; };
const _: () = { fn probe(a: &str) -> Option<String> { apexkv_client::input::duration_warning(a) } };
const _: () = { use apexkv_client::input::login_secret; };
const _: () = { fn probe(a: &apexkv_client::Builder, b: &str, c: Option<Vec<u8>>) -> Result<(Vec<u8>, Option<String>), String> { apexkv_client::input::login_secret(a, b, c) } };
const _: () = { use apexkv_client::input::misspelt_variables; };
const _: () = { fn probe(a: &[&str]) -> Vec<String> { apexkv_client::input::misspelt_variables(a) } };
const _: () = { use apexkv_client::input::name_variable; };
const _: () = { fn probe(a: clap::Error, b: &clap::Command, c: &[std::ffi::OsString]) -> clap::Error { apexkv_client::input::name_variable(a, b, c) } };
const _: () = { use apexkv_client::input::parse; };
const _: () = { fn probe(a: &clap::Command, b: &[std::ffi::OsString]) -> Result<(clap::ArgMatches, Vec<String>), clap::Error> { apexkv_client::input::parse(a, b) } };
const _: () = { use apexkv_client::input::path; };
const _: () = { fn probe(a: &std::path::Path) -> Result<std::path::PathBuf, String> { apexkv_client::input::path(a) } };
const _: () = { use apexkv_client::input::path_warning; };
const _: () = { fn probe(a: &std::path::Path) -> Option<String> { apexkv_client::input::path_warning(a) } };
const _: () = { use apexkv_client::input::secret_warning; };
const _: () = { fn probe(a: &[u8]) -> Option<String> { apexkv_client::input::secret_warning(a) } };
const _: () = { use apexkv_client::input::variable; };
const _: () = { fn probe(a: &std::ffi::OsStr) -> Option<std::ffi::OsString> { apexkv_client::input::variable(a) } };
const _: () = { use apexkv_client::protocol::BACKUP_RECORD; };
const _: () = { const _: u8 = apexkv_client::protocol::BACKUP_RECORD; const _: () = assert!(apexkv_client::protocol::BACKUP_RECORD == 2u8); };
const _: () = { use apexkv_client::protocol::SCAN_COUNT; };
const _: () = { const _: u8 = apexkv_client::protocol::SCAN_COUNT; const _: () = assert!(apexkv_client::protocol::SCAN_COUNT == 4u8); };
const _: () = { use apexkv_client::protocol::coordination; };
const _: () = { use apexkv_client::protocol::coordination::GONE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::GONE; const _: () = assert!(apexkv_client::protocol::coordination::GONE == 9u8); };
const _: () = { use apexkv_client::protocol::coordination::LEASE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::LEASE; const _: () = assert!(apexkv_client::protocol::coordination::LEASE == 12u8); };
const _: () = { use apexkv_client::protocol::coordination::LEASED; };
const _: () = { const _: u64 = apexkv_client::protocol::coordination::LEASED; const _: () = assert!(apexkv_client::protocol::coordination::LEASED == 9_223_372_036_854_775_808u64); };
const _: () = { use apexkv_client::protocol::coordination::LEASE_GRANT; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::LEASE_GRANT; const _: () = assert!(apexkv_client::protocol::coordination::LEASE_GRANT == 1u8); };
const _: () = { use apexkv_client::protocol::coordination::LEASE_RENEW; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::LEASE_RENEW; const _: () = assert!(apexkv_client::protocol::coordination::LEASE_RENEW == 2u8); };
const _: () = { use apexkv_client::protocol::coordination::LEASE_REVOKE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::LEASE_REVOKE; const _: () = assert!(apexkv_client::protocol::coordination::LEASE_REVOKE == 3u8); };
const _: () = { use apexkv_client::protocol::coordination::LEASE_TTL_MIN; };
const _: () = { const _: u64 = apexkv_client::protocol::coordination::LEASE_TTL_MIN; const _: () = assert!(apexkv_client::protocol::coordination::LEASE_TTL_MIN == 100u64); };
const _: () = { use apexkv_client::protocol::coordination::REPEATED; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::REPEATED; const _: () = assert!(apexkv_client::protocol::coordination::REPEATED == 8u8); };
const _: () = { use apexkv_client::protocol::coordination::SESSION; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::SESSION; const _: () = assert!(apexkv_client::protocol::coordination::SESSION == 15u8); };
const _: () = { use apexkv_client::protocol::coordination::SESSION_FENCE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::SESSION_FENCE; const _: () = assert!(apexkv_client::protocol::coordination::SESSION_FENCE == 2u8); };
const _: () = { use apexkv_client::protocol::coordination::SESSION_OPEN; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::SESSION_OPEN; const _: () = assert!(apexkv_client::protocol::coordination::SESSION_OPEN == 1u8); };
const _: () = { use apexkv_client::protocol::coordination::SESSION_QUERY; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::SESSION_QUERY; const _: () = assert!(apexkv_client::protocol::coordination::SESSION_QUERY == 3u8); };
const _: () = { use apexkv_client::protocol::coordination::STATE_FIRST; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::STATE_FIRST; const _: () = assert!(apexkv_client::protocol::coordination::STATE_FIRST == 1u8); };
const _: () = { use apexkv_client::protocol::coordination::STATE_LAST; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::STATE_LAST; const _: () = assert!(apexkv_client::protocol::coordination::STATE_LAST == 2u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH; const _: () = assert!(apexkv_client::protocol::coordination::WATCH == 14u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_CANCEL; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_CANCEL; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_CANCEL == 128u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_ENDED; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_ENDED; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_ENDED == 3u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_EVENTS; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_EVENTS; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_EVENTS == 1u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_EXACT; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_EXACT; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_EXACT == 1u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_KEYS_ONLY; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_KEYS_ONLY; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_KEYS_ONLY == 2u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_STATE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_STATE; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_STATE == 2u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_STATE_ONLY; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_STATE_ONLY; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_STATE_ONLY == 8u8); };
const _: () = { use apexkv_client::protocol::coordination::WATCH_WITH_STATE; };
const _: () = { const _: u8 = apexkv_client::protocol::coordination::WATCH_WITH_STATE; const _: () = assert!(apexkv_client::protocol::coordination::WATCH_WITH_STATE == 4u8); };
const _: () = { use apexkv_client::protocol::encode_raw_request; };
const _: () = { fn probe(a: &mut Vec<u8>, b: u8, c: &[u8], d: &[&[u8]], e: apexkv_client::protocol::Extension) { apexkv_client::protocol::encode_raw_request(a, b, c, d, e) } };
const _: () = { use apexkv_client::protocol::encode_raw_response; };
const _: () = { fn probe(a: &mut Vec<u8>, b: u8, c: &[&[u8]], d: Option<u64>) { apexkv_client::protocol::encode_raw_response(a, b, c, d) } };
const _: () = { use apexkv_client::protocol::export; };
const _: () = { use apexkv_client::protocol::export::EXPORT_KEEP; };
const _: () = { const _: u8 = apexkv_client::protocol::export::EXPORT_KEEP; const _: () = assert!(apexkv_client::protocol::export::EXPORT_KEEP == 5u8); };
const _: () = { use apexkv_client::protocol::export::EXPORT_NEXT; };
const _: () = { const _: u8 = apexkv_client::protocol::export::EXPORT_NEXT; const _: () = assert!(apexkv_client::protocol::export::EXPORT_NEXT == 4u8); };
const _: () = { use apexkv_client::protocol::export::EXPORT_OPEN; };
const _: () = { const _: u8 = apexkv_client::protocol::export::EXPORT_OPEN; const _: () = assert!(apexkv_client::protocol::export::EXPORT_OPEN == 3u8); };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode) -> Vec<apexkv_client::LeaseId> { <apexkv_client::testing::MemoryNode>::leases(a) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode, b: apexkv_client::LeaseId) -> bool { <apexkv_client::testing::MemoryNode>::expire_lease(a, b) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode) { <apexkv_client::testing::MemoryNode>::expire_sessions(a) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode) -> usize { <apexkv_client::testing::MemoryNode>::watches(a) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode) { <apexkv_client::testing::MemoryNode>::drop_history(a) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode, b: bool) { <apexkv_client::testing::MemoryNode>::pause_watches(a, b) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode, b: bool) { <apexkv_client::testing::MemoryNode>::set_available(a, b) } };
const _: () = { fn probe(a: &apexkv_client::testing::MemoryNode) { <apexkv_client::testing::MemoryNode>::disconnect(a) } };
const _: () = { fn probe(a: &apexkv_client::tls::files::CaBundle, b: Option<&apexkv_client::tls::files::Own>) -> Result<rustls::ClientConfig, String> { apexkv_client::tls::client_config(a, b) } };
const _: () = { use apexkv_client::tls::files::CaBundle; };
const _: () = { fn probe(a: &std::path::Path) -> Result<apexkv_client::tls::files::CaBundle, String> { <apexkv_client::tls::files::CaBundle>::read(a) } };
const _: () = { fn probe(a: &apexkv_client::tls::files::CaBundle) -> Result<std::sync::Arc<rustls::RootCertStore>, String> { <apexkv_client::tls::files::CaBundle>::roots(a) } };
const _: () = { fn probe(_: &apexkv_client::tls::files::CaBundle) { fn has<X: Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::tls::files::CaBundle>() } };
const _: () = { use apexkv_client::tls::files::CertificateAndKey; };
const _: () = { use apexkv_client::tls::seal::TlsSession; };
const _: () = { use apexkv_client::tls::session; };
const _: () = { use apexkv_client::tls::session::RECORD_BYTES; };
const _: () = { use apexkv_client::tls::session::Seal; };
const _: () = { use apexkv_client::tls::session::TlsSession; };
const _: () = { use apexkv_client::tls::session::invalid; };
const _: () = { fn probe(a: [u8; 32]) -> apexkv_client::user::Hash { <apexkv_client::user::Hash>::from_bytes(a) } };
const _: () = { fn probe(a: apexkv_client::user::Hash) -> [u8; 32] { <apexkv_client::user::Hash>::to_bytes(a) } };
const _: () = { use apexkv_client::user::UserEntry; };
const _: () = { use apexkv_chaos::etcd; };
const _: () = { use apexkv_chaos::etcd::Client; };
const _: () = { fn probe(a: &str, b: std::time::Duration) -> apexkv_chaos::etcd::Client { <apexkv_chaos::etcd::Client>::new(a, b) } };
const _: () = { fn probe(a: apexkv_chaos::etcd::Client, b: &str, c: &str) -> apexkv_chaos::etcd::Client { <apexkv_chaos::etcd::Client>::with_header(a, b, c) } };
const _: () = { fn probe(a: &mut apexkv_chaos::etcd::Client, b: &str, c: &serde_json::Value) -> Result<serde_json::Value, apexkv_chaos::etcd::Error> { <apexkv_chaos::etcd::Client>::call(a, b, c) } };
const _: () = { fn probe(a: &apexkv_chaos::etcd::Client, b: &str, c: &[serde_json::Value]) -> Result<apexkv_chaos::etcd::Stream, apexkv_chaos::etcd::Error> { <apexkv_chaos::etcd::Client>::stream(a, b, c) } };
const _: () = { fn probe(_: &apexkv_chaos::etcd::Client) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_chaos::etcd::Client>() } };
const _: () = { use apexkv_chaos::etcd::Error; };
const _: () = { fn probe(value: apexkv_chaos::etcd::Error) { match value {
        apexkv_chaos::etcd::Error::Connect(f0) => { let _: std::io::Error = f0; }
        apexkv_chaos::etcd::Error::Io(f0) => { let _: std::io::Error = f0; }
        apexkv_chaos::etcd::Error::Status { code: f0, message: f1 } => { let _: i64 = f0; let _: String = f1; }
    } } };
const _: () = { fn probe(_: &apexkv_chaos::etcd::Error) { fn has<X: From<std::io::Error> + Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display>() {} has::<apexkv_chaos::etcd::Error>() } };
const _: () = { use apexkv_chaos::etcd::Stream; };
const _: () = { fn probe(a: &mut apexkv_chaos::etcd::Stream) -> Result<serde_json::Value, apexkv_chaos::etcd::Error> { <apexkv_chaos::etcd::Stream>::receive(a) } };
const _: () = { fn probe(a: &mut apexkv_chaos::etcd::Stream, b: std::time::Duration) -> Result<Option<serde_json::Value>, apexkv_chaos::etcd::Error> { <apexkv_chaos::etcd::Stream>::receive_within(a, b) } };
const _: () = { fn probe(_: &apexkv_chaos::etcd::Stream) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_chaos::etcd::Stream>() } };
const _: () = { use apexkv_chaos::etcd::decode; };
const _: () = { fn probe(a: &serde_json::Value) -> Vec<u8> { apexkv_chaos::etcd::decode(a) } };
const _: () = { use apexkv_chaos::etcd::encode; };
const _: () = { fn probe(a: impl AsRef<[u8]>) -> serde_json::Value { apexkv_chaos::etcd::encode(a) } };
const _: () = { use apexkv_chaos::etcd::list; };
const _: () = { fn probe(a: &serde_json::Value) -> &[serde_json::Value] { apexkv_chaos::etcd::list(a) } };
const _: () = { use apexkv_chaos::etcd::number; };
const _: () = { fn probe(a: &serde_json::Value) -> i64 { apexkv_chaos::etcd::number(a) } };
const _: () = { use apexkv::clients::evaluating::asker::ReplyTo; };
const _: () = { use apexkv::clients::limits::NodeInfo; };
const _: () = { use apexkv::error::OnCorruption; };
const _: () = { fn probe<C>(_: &apexkv::evaluator::Evaluator<C>) { fn has<X: std::fmt::Debug>() {} has::<apexkv::evaluator::Evaluator<C>>() } };
const _: () = { use apexkv::evaluator::ExecutionBatch; };
const _: () = { use apexkv::evaluator::PendingCommand; };
const _: () = { use apexkv::evaluator::program::Procedure; };
const _: () = { use apexkv::main; };
const _: () = { fn probe() -> i32 { apexkv::main() } };
const _: () = { use apexkv::net::sockets::NonBlocking; };
const _: () = { use apexkv::net::sockets::WithDeadline; };
const _: () = { use apexkv::net::tls::authority::CertificateAuthority; };
const _: () = { use apexkv::net::tls::ca; };
const _: () = { use apexkv::net::tls::ca::AUTHORITY_TIME; };
const _: () = { const _: std::time::Duration = apexkv::net::tls::ca::AUTHORITY_TIME; };
const _: () = { use apexkv::net::tls::ca::Authority; };
const _: () = { fn probe() -> apexkv::error::Result<(apexkv::net::tls::ca::Authority, apexkv::net::tls::ca::Signed)> { <apexkv::net::tls::ca::Authority>::create() } };
const _: () = { fn probe(a: &str) -> apexkv::error::Result<apexkv::net::tls::ca::Authority> { <apexkv::net::tls::ca::Authority>::of_key(a) } };
const _: () = { fn probe(a: &apexkv::net::tls::ca::Authority, b: &str, c: &[String], d: std::time::SystemTime) -> apexkv::error::Result<apexkv::net::tls::ca::Signed> { <apexkv::net::tls::ca::Authority>::sign_node(a, b, c, d) } };
const _: () = { fn probe(a: &apexkv::net::tls::ca::Authority, b: &str, c: std::time::SystemTime) -> apexkv::error::Result<apexkv::net::tls::ca::Signed> { <apexkv::net::tls::ca::Authority>::sign_user(a, b, c) } };
const _: () = { fn probe(_: &apexkv::net::tls::ca::Authority) { fn has<X: Send + Sync>() {} has::<apexkv::net::tls::ca::Authority>() } };
const _: () = { use apexkv::net::tls::ca::CERTIFICATE_TIME; };
const _: () = { const _: std::time::Duration = apexkv::net::tls::ca::CERTIFICATE_TIME; };
const _: () = { use apexkv::net::tls::ca::CertificateAuthority; };
const _: () = { use apexkv::net::tls::ca::Signed; };
const _: () = { fn probe(value: apexkv::net::tls::ca::Signed) { match value {
        apexkv::net::tls::ca::Signed { certificate: f0, key: f1 } => { let _: String = f0; let _: String = f1; }
    } } };
const _: () = { fn probe(_: &apexkv::net::tls::ca::Signed) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv::net::tls::ca::Signed>() } };
const _: () = { use apexkv::peers::exchange::HandshakeError; };
const _: () = { use apexkv::peers::exchange::HandshakeReply; };
const _: () = { use apexkv::peers::members::bootstrap; };
const _: () = { use apexkv::peers::members::bootstrap::Answer; };
const _: () = { use apexkv::peers::members::bootstrap::BootstrapReply; };
const _: () = { use apexkv::peers::members::bootstrap::BootstrapStep; };
const _: () = { use apexkv::peers::members::bootstrap::EmptyNode; };
const _: () = { use apexkv::peers::members::bootstrap::Step; };
const _: () = { use apexkv::peers::members::founding::BootstrapReply; };
const _: () = { use apexkv::peers::members::founding::BootstrapStep; };
const _: () = { fn probe(a: apexkv::storage::files::identity::InitialMember, b: Vec<String>, c: u128) -> apexkv::peers::members::founding::EmptyNode { <apexkv::peers::members::founding::EmptyNode>::new(a, b, c) } };
const _: () = { use apexkv::peers::members::identity::IdentityError; };
const _: () = { use apexkv::peers::members::identity::IdentityVerdict; };
const _: () = { use apexkv::peers::members::identity::Watermark; };
const _: () = { use apexkv::peers::members::known_members; };
const _: () = { use apexkv::peers::members::known_members::KnownMembers; };
const _: () = { use apexkv::peers::members::known_members::Roll; };
const _: () = { use apexkv::peers::members::marks::Watermarks; };
const _: () = { use apexkv::peers::members::roll::KnownMembers; };
const _: () = { use apexkv::peers::members::watermarks; };
const _: () = { use apexkv::peers::members::watermarks::Marks; };
const _: () = { use apexkv::peers::members::watermarks::Watermarks; };
const _: () = { use apexkv::peers::members::watermarks::check; };
const _: () = { use apexkv::peers::members::watermarks::forget; };
const _: () = { use apexkv::peers::members::watermarks::remembered; };
const _: () = { fn probe<X: apexkv::peers::registry::Inbox>(a: &X, b: apexkv::replica::event::RepairQuery) { X::repair(a, b) } };
const _: () = { struct Own<X>(X); impl<X> apexkv::peers::registry::Inbox for Own<X> where Own<X>: Send + Sync {
        fn message(self: &Self, _: apexkv::replica::event::Incoming) { unreachable!() }
        fn note(self: &Self, _: apexkv::raft::NodeId, _: apexkv::replica::event::Note) { unreachable!() }
        fn link(self: &Self, _: apexkv::raft::NodeId, _: apexkv::replica::event::LinkChange) { unreachable!() }
        fn received(self: &Self, _: apexkv::storage::compaction::snapshot::Received, _: u64, _: apexkv::runtime::mailbox::Sender<()>) { unreachable!() }
        fn snapshot_ended(self: &Self, _: apexkv::raft::NodeId) { unreachable!() }
        fn standings(self: &Self, _: Vec<(apexkv::raft::NodeId, apexkv::replica::event::Standing)>) { unreachable!() }
        fn applicants(self: &Self, _: Vec<apexkv::replica::steward::Applicant>) { unreachable!() }
        fn addresses(self: &Self, _: Vec<(apexkv::raft::NodeId, String)>) { unreachable!() }
        fn removed(self: &Self) { unreachable!() }
        fn repair(self: &Self, _: apexkv::replica::event::RepairQuery) { unreachable!() }
    } };
const _: () = { use apexkv::peers::registry::LinkGeneration; };
const _: () = { use apexkv::peers::repair::decision::RepairDecision; };
const _: () = { use apexkv::peers::wire::handshake::RejectionCause; };
const _: () = { use apexkv::peers::wire::node_stats; };
const _: () = { use apexkv::peers::wire::node_stats::NodeStats; };
const _: () = { use apexkv::peers::wire::node_stats::TROUBLE_MAX; };
const _: () = { use apexkv::peers::wire::node_stats::VITALS; };
const _: () = { use apexkv::peers::wire::node_stats::Vitals; };
const _: () = { use apexkv::peers::wire::proof::ProofPurpose; };
const _: () = { use apexkv::peers::wire::vitals::NodeStats; };
const _: () = { use apexkv::raft::AppendPlan; };
const _: () = { use apexkv::raft::ConfigChangeError; };
const _: () = { use apexkv::raft::EntrySizes; };
const _: () = { use apexkv::raft::LogTerms; };
const _: () = { use apexkv::raft::PeerProgress; };
const _: () = { use apexkv::replica::controller; };
const _: () = { use apexkv::replica::controller::Applicant; };
const _: () = { use apexkv::replica::controller::ClusterView; };
const _: () = { use apexkv::replica::controller::Contact; };
const _: () = { use apexkv::replica::controller::JoinMode; };
const _: () = { use apexkv::replica::controller::JoinRequest; };
const _: () = { use apexkv::replica::controller::MemberHealth; };
const _: () = { use apexkv::replica::controller::MembershipStatus; };
const _: () = { use apexkv::replica::controller::Outlook; };
const _: () = { use apexkv::replica::controller::Quorum; };
const _: () = { use apexkv::replica::controller::View; };
const _: () = { use apexkv::replica::controller::Wish; };
const _: () = { use apexkv::replica::controller::commands; };
const _: () = { use apexkv::replica::controller::commands::CommandVerdict; };
const _: () = { use apexkv::replica::controller::commands::MembershipCommand; };
const _: () = { use apexkv::replica::controller::commands::Order; };
const _: () = { use apexkv::replica::controller::commands::Verdict; };
const _: () = { use apexkv::replica::controller::commands::judge; };
const _: () = { use apexkv::replica::controller::orders; };
const _: () = { use apexkv::replica::controller::orders::CommandVerdict; };
const _: () = { use apexkv::replica::controller::orders::MembershipCommand; };
const _: () = { use apexkv::replica::controller::orders::Order; };
const _: () = { use apexkv::replica::controller::orders::Verdict; };
const _: () = { use apexkv::replica::controller::orders::judge; };
const _: () = { use apexkv::replica::controller::rules; };
const _: () = { use apexkv::replica::controller::rules::ControllerAction; };
const _: () = { use apexkv::replica::controller::rules::Step; };
const _: () = { use apexkv::replica::controller::rules::next_step; };
const _: () = { use apexkv::replica::controller::view; };
const _: () = { use apexkv::replica::controller::view::Applicant; };
const _: () = { use apexkv::replica::controller::view::ClusterView; };
const _: () = { use apexkv::replica::controller::view::Contact; };
const _: () = { use apexkv::replica::controller::view::JoinMode; };
const _: () = { use apexkv::replica::controller::view::JoinRequest; };
const _: () = { use apexkv::replica::controller::view::MemberHealth; };
const _: () = { use apexkv::replica::controller::view::Quorum; };
const _: () = { use apexkv::replica::controller::view::View; };
const _: () = { use apexkv::replica::controller::view::Wish; };
const _: () = { use apexkv::replica::event::DataStatus; };
const _: () = { fn probe<C>(value: apexkv::replica::event::Event<C>) { match value {
        apexkv::replica::event::Event::Client(f0) => { let _: apexkv::replica::event::ClientBatch<C> = f0; }
        apexkv::replica::event::Event::Reads(f0) => { let _: std::sync::Arc<apexkv::replica::reads::ReadGate<C>> = f0; }
        apexkv::replica::event::Event::Backup(f0) => { let _: apexkv::replica::event::BackupRequest<C> = f0; }
        apexkv::replica::event::Event::Peer(f0) => { let _: apexkv::replica::event::Incoming = f0; }
        apexkv::replica::event::Event::Note(f0, f1) => { let _: apexkv::raft::NodeId = f0; let _: apexkv::replica::event::Note = f1; }
        apexkv::replica::event::Event::Link(f0, f1) => { let _: apexkv::raft::NodeId = f0; let _: apexkv::replica::event::LinkChange = f1; }
        apexkv::replica::event::Event::Disk(f0) => { let _: apexkv::storage::log::jobs::Completion = f0; }
        apexkv::replica::event::Event::NotPrepared(f0) => { let _: String = f0; }
        apexkv::replica::event::Event::NotHinted { retry: f0 } => { let _: bool = f0; }
        apexkv::replica::event::Event::NotMerged { damaged: f0 } => { let _: Option<String> = f0; }
        apexkv::replica::event::Event::Received { received: f0, term: f1, unwanted: f2 } => { let _: Box<apexkv::storage::compaction::snapshot::Received> = f0; let _: u64 = f1; let _: apexkv::runtime::mailbox::Sender<()> = f2; }
        apexkv::replica::event::Event::Scrubbed => {}
        apexkv::replica::event::Event::Damaged(f0) => { let _: String = f0; }
        apexkv::replica::event::Event::SnapshotEnded(f0) => { let _: apexkv::raft::NodeId = f0; }
        apexkv::replica::event::Event::Repair(f0) => { let _: apexkv::replica::event::RepairQuery = f0; }
        apexkv::replica::event::Event::Standings(f0) => { let _: Vec<(apexkv::raft::NodeId, apexkv::replica::event::Standing)> = f0; }
        apexkv::replica::event::Event::Order(f0) => { let _: apexkv::replica::event::OrderRequest = f0; }
        apexkv::replica::event::Event::Applicants(f0) => { let _: Vec<apexkv::replica::steward::Applicant> = f0; }
        apexkv::replica::event::Event::Addresses(f0) => { let _: Vec<(apexkv::raft::NodeId, String)> = f0; }
        apexkv::replica::event::Event::Shutdown => {}
    } } };
const _: () = { use apexkv::replica::event::MembershipRequest; };
const _: () = { use apexkv::replica::event::RepairEntries; };
const _: () = { use apexkv::replica::event::RepairQuery; };
const _: () = { fn probe(value: apexkv::replica::event::RepairQuery) { match value {
        apexkv::replica::event::RepairQuery { wanted: f0, answer: f1 } => { let _: Option<apexkv::storage::repair::Wanted> = f0; let _: apexkv::runtime::mailbox::Sender<apexkv::replica::event::RepairReply> = f1; }
    } } };
const _: () = { fn probe(_: &apexkv::replica::event::RepairQuery) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv::replica::event::RepairQuery>() } };
const _: () = { use apexkv::replica::event::RepairReply; };
const _: () = { fn probe(value: apexkv::replica::event::RepairReply) { match value {
        apexkv::replica::event::RepairReply { standing: f0, holding: f1 } => { let _: apexkv::replica::event::Standing = f0; let _: Option<apexkv::replica::event::Holding> = f1; }
    } } };
const _: () = { fn probe(_: &apexkv::replica::event::RepairReply) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv::replica::event::RepairReply>() } };
const _: () = { use apexkv::replica::event::ReplicaMessage; };
const _: () = { use apexkv::replica::event::TransactionReads; };
const _: () = { use apexkv::replica::outcome::ComputeError; };
const _: () = { use apexkv::replica::permissions; };
const _: () = { use apexkv::replica::permissions::Permissions; };
const _: () = { use apexkv::replica::permissions::Record; };
const _: () = { use apexkv::replica::permissions::Rights; };
const _: () = { use apexkv::replica::permissions::UserRecord; };
const _: () = { use apexkv::replica::reads::ReadIndexQueue; };
const _: () = { use apexkv::replica::restart; };
const _: () = { use apexkv::replica::restart::suffice; };
const _: () = { use apexkv::replica::rights::Permissions; };
const _: () = { use apexkv::replica::rights::UserRecord; };
const _: () = { use apexkv::replica::steward::ClusterView; };
const _: () = { use apexkv::replica::steward::JoinMode; };
const _: () = { use apexkv::replica::steward::JoinRequest; };
const _: () = { use apexkv::replica::steward::MemberHealth; };
const _: () = { use apexkv::replica::steward::MembershipStatus; };
const _: () = { use apexkv::replica::steward::commands; };
const _: () = { use apexkv::replica::steward::commands::CommandVerdict; };
const _: () = { use apexkv::replica::steward::commands::MembershipCommand; };
const _: () = { use apexkv::replica::steward::commands::Order; };
const _: () = { use apexkv::replica::steward::commands::Verdict; };
const _: () = { use apexkv::replica::steward::commands::judge; };
const _: () = { use apexkv::replica::steward::orders::CommandVerdict; };
const _: () = { use apexkv::replica::steward::orders::MembershipCommand; };
const _: () = { use apexkv::replica::steward::rules::ControllerAction; };
const _: () = { use apexkv::replica::steward::view::ClusterView; };
const _: () = { use apexkv::replica::steward::view::JoinMode; };
const _: () = { use apexkv::replica::steward::view::JoinRequest; };
const _: () = { use apexkv::replica::steward::view::MemberHealth; };
const _: () = { use apexkv::replica::time::LeaderTimeSample; };
const _: () = { use apexkv::runtime::metrics::HistogramSnapshot; };
const _: () = { use apexkv::runtime::metrics::MetricSample; };
const _: () = { use apexkv::runtime::metrics::MetricValue; };
const _: () = { use apexkv::runtime::slow::KeyPrefix; };
const _: () = { use apexkv::runtime::slow::SlowRequest; };
const _: () = { use apexkv::runtime::slow::SlowRequestKind; };
const _: () = { use apexkv::runtime::slow::WriteTimings; };
const _: () = { use apexkv::storage::compaction::snapshot::ReceivedSnapshot; };
const _: () = { use apexkv::storage::compaction::snapshot::SnapshotPosition; };
const _: () = { fn probe<X: apexkv::storage::disk::Disk>(a: &X, b: &str) -> bool { X::needs_copy(a, b) } };
const _: () = { fn probe<X: apexkv::storage::disk::DiskFile>(a: &X, b: u64, c: u64) -> std::io::Result<()> { X::write_back(a, b, c) } };
const _: () = { fn probe<X: apexkv::storage::disk::Mapping>(a: &X, b: u64, c: usize) { X::prefetch(a, b, c) } };
const _: () = { use apexkv::storage::files::identity::BootstrapRecord; };
const _: () = { fn probe(value: apexkv::storage::files::identity::Founding) { match value {
        apexkv::storage::files::identity::Founding { cluster: f0, members: f1 } => { let _: u128 = f0; let _: Vec<apexkv::storage::files::identity::InitialMember> = f1; }
    } } };
const _: () = { use apexkv::storage::files::identity::InitialMember; };
const _: () = { fn probe(value: apexkv::storage::files::identity::InitialMember) { match value {
        apexkv::storage::files::identity::InitialMember { id: f0, uuid: f1 } => { let _: String = f0; let _: u128 = f1; }
    } } };
const _: () = { fn probe(_: &apexkv::storage::files::identity::InitialMember) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv::storage::files::identity::InitialMember>() } };
const _: () = { use apexkv::storage::index::applier::ApplyGuard; };
const _: () = { use apexkv::storage::inspect::InspectHooks; };
const _: () = { use apexkv::storage::log::LogSlice; };
const _: () = { use apexkv::storage::log::LogSpace; };
const _: () = { use apexkv::storage::recovery::OpenedStorage; };
const _: () = { use apexkv::storage::recovery::directory::BootstrapRecord; };
const _: () = { use apexkv::storage::recovery::directory::InitialMember; };
const _: () = { use apexkv::storage::repair::CorruptLog; };
const _: () = { use apexkv::storage::repair::EntryRequest; };
const _: () = { use apexkv::storage::repair::EntryResponse; };
const _: () = { use apexkv::storage::repair::MissingReason; };
const _: () = { use apexkv::storage::repair::OpenOutcome; };
