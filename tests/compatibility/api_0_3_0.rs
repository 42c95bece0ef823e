//! The public API of apexkv-client, apexkv-chaos, apexkv in 0.3.0, where it is new. Written by `generate.py`; do not edit.

const _: () = { fn probe(a: &mut apexkv_client::Client, b: &apexkv_client::backup::Header, c: &mut Vec<u8>) -> Result<apexkv_client::archive::Fetched, apexkv_client::Error> { <apexkv_client::Client>::changes_after(a, b, c) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: u64, c: &apexkv_client::backup::Header, d: Option<std::time::Duration>, e: u64) -> Result<(), apexkv_client::Error> { <apexkv_client::Client>::report_archive(a, b, c, d, e) } };
const _: () = { fn probe(a: &mut apexkv_client::Client) -> Result<Vec<String>, apexkv_client::Error> { <apexkv_client::Client>::forget_archivers(a) } };
const _: () = { use apexkv_client::archive; };
const _: () = { use apexkv_client::archive::ChangeReader; };
const _: () = { fn probe<R: std::io::Read>(a: R, b: u128) -> apexkv_client::archive::ChangeReader<R> { <apexkv_client::archive::ChangeReader<R>>::new(a, b) } };
const _: () = { fn probe<R: std::io::Read>(a: &apexkv_client::archive::ChangeReader<R>) -> u64 { <apexkv_client::archive::ChangeReader<R>>::offset(a) } };
const _: () = { fn probe<'this, R: std::io::Read>(a: &'this mut apexkv_client::archive::ChangeReader<R>) -> Result<Option<(apexkv_client::archive::Frame, &'this [u8])>, apexkv_client::archive::Damage> { <apexkv_client::archive::ChangeReader<R>>::next_frame(a) } };
const _: () = { fn probe<R>(_: &apexkv_client::archive::ChangeReader<R>) where R: Send { fn has<X: Send>() {} has::<apexkv_client::archive::ChangeReader<R>>() } };
const _: () = { fn probe<R>(_: &apexkv_client::archive::ChangeReader<R>) where R: Sync { fn has<X: Sync>() {} has::<apexkv_client::archive::ChangeReader<R>>() } };
const _: () = { fn probe<R: std::fmt::Debug>(_: &apexkv_client::archive::ChangeReader<R>) { fn has<X: std::fmt::Debug>() {} has::<apexkv_client::archive::ChangeReader<R>>() } };
const _: () = { use apexkv_client::archive::Damage; };
const _: () = { fn probe(value: apexkv_client::archive::Damage) { match value {
        apexkv_client::archive::Damage { offset: f0, reason: f1, may_be_torn: f2, may_be_intact: f3, .. } => { let _: u64 = f0; let _: String = f1; let _: bool = f2; let _: bool = f3; }
    } } };
const _: () = { fn probe(_: &apexkv_client::archive::Damage) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug + std::fmt::Display>() {} has::<apexkv_client::archive::Damage>() } };
const _: () = { use apexkv_client::archive::Fetched; };
const _: () = { fn probe(value: apexkv_client::archive::Fetched) { match value {
        apexkv_client::archive::Fetched::Frame(f0) => { let _: apexkv_client::archive::Frame = f0; }
        apexkv_client::archive::Fetched::Gap => {}
        apexkv_client::archive::Fetched::OtherCluster(f0) => { let _: u128 = f0; }
        apexkv_client::archive::Fetched::Diverged => {}
        _ => {}
    } } };
const _: () = { fn probe(_: &apexkv_client::archive::Fetched) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::archive::Fetched>() } };
const _: () = { use apexkv_client::archive::Frame; };
const _: () = { fn probe(value: apexkv_client::archive::Frame) { match value {
        apexkv_client::archive::Frame { previous: f0, last: f1, term: f2, level: f3, leader_ms: f4, unix_ms: f5, is_caught_up: f6, previous_hash: f7, hash: f8, .. } => { let _: u64 = f0; let _: u64 = f1; let _: u64 = f2; let _: u32 = f3; let _: u64 = f4; let _: u64 = f5; let _: bool = f6; let _: u32 = f7; let _: u32 = f8; }
    } } };
const _: () = { fn probe(a: &apexkv_client::archive::Frame, b: &apexkv_client::archive::Frame) -> bool { <apexkv_client::archive::Frame>::continues(a, b) } };
const _: () = { fn probe(a: &apexkv_client::archive::Frame, b: &[u8]) -> Vec<u8> { <apexkv_client::archive::Frame>::header(a, b) } };
const _: () = { fn probe(_: &apexkv_client::archive::Frame) { fn has<X: Clone + Copy + Default + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::archive::Frame>() } };
const _: () = { use apexkv_client::archive::OPEN_NAME; };
const _: () = { const _: &str = apexkv_client::archive::OPEN_NAME; };
const _: () = { use apexkv_client::archive::Series; };
const _: () = { fn probe(value: apexkv_client::archive::Series) { match value {
        apexkv_client::archive::Series { path: f0, id: f1, bases: f2, changes: f3, .. } => { let _: std::path::PathBuf = f0; let _: Option<u64> = f1; let _: Vec<u64> = f2; let _: Vec<std::ops::RangeInclusive<u64>> = f3; }
    } } };
const _: () = { fn probe(a: &std::path::Path) -> std::io::Result<apexkv_client::archive::Series> { <apexkv_client::archive::Series>::list(a) } };
const _: () = { fn probe(a: &apexkv_client::archive::Series, b: u64) -> std::path::PathBuf { <apexkv_client::archive::Series>::id_path(a, b) } };
const _: () = { fn probe(a: &apexkv_client::archive::Series, b: u64) -> std::path::PathBuf { <apexkv_client::archive::Series>::base_path(a, b) } };
const _: () = { fn probe(a: &apexkv_client::archive::Series, b: &std::ops::RangeInclusive<u64>) -> std::path::PathBuf { <apexkv_client::archive::Series>::changes_path(a, b) } };
const _: () = { fn probe(a: &apexkv_client::archive::Series, b: impl std::iter::IntoIterator<Item = std::ops::RangeInclusive<u64>>) -> Vec<std::ops::RangeInclusive<u64>> { <apexkv_client::archive::Series>::restorable(a, b) } };
const _: () = { fn probe(_: &apexkv_client::archive::Series) { fn has<X: Clone + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::archive::Series>() } };
const _: () = { use apexkv_client::archive::file_header; };
const _: () = { fn probe(a: u128) -> Vec<u8> { apexkv_client::archive::file_header(a) } };
const _: () = { use apexkv_client::input::FileReader; };
const _: () = { const _: usize = apexkv_client::input::FileReader::START_BYTES; const _: () = assert!(apexkv_client::input::FileReader::START_BYTES == 512); };
const _: () = { fn probe(a: &[std::ffi::OsString]) -> apexkv_client::input::FileReader { <apexkv_client::input::FileReader>::import(a) } };
const _: () = { fn probe(a: &[std::ffi::OsString]) -> apexkv_client::input::FileReader { <apexkv_client::input::FileReader>::restore(a) } };
const _: () = { fn probe(a: &apexkv_client::input::FileReader, b: &std::path::Path) -> Option<apexkv_client::input::ForeignFile> { <apexkv_client::input::FileReader>::foreign_directory(a, b) } };
const _: () = { fn probe(a: &apexkv_client::input::FileReader, b: Option<&std::path::Path>, c: &[u8]) -> Option<apexkv_client::input::ForeignFile> { <apexkv_client::input::FileReader>::foreign_file(a, b, c) } };
const _: () = { fn probe(_: &apexkv_client::input::FileReader) { fn has<X: Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::input::FileReader>() } };
const _: () = { use apexkv_client::input::ForeignFile; };
const _: () = { fn probe(value: apexkv_client::input::ForeignFile) { match value {
        apexkv_client::input::ForeignFile { commands: f0, .. } => { let _: Option<String> = f0; }
    } } };
const _: () = { fn probe(_: &apexkv_client::input::ForeignFile) { fn has<X: Send + Sync + std::error::Error + std::fmt::Debug + std::fmt::Display>() {} has::<apexkv_client::input::ForeignFile>() } };
const _: () = { use apexkv_client::input::secret_forms; };
const _: () = { fn probe(a: &[u8]) -> Vec<Vec<u8>> { apexkv_client::input::secret_forms(a) } };
const _: () = { use apexkv_client::input::secret_variable; };
const _: () = { fn probe(a: &str) -> Option<(Vec<u8>, Option<String>)> { apexkv_client::input::secret_variable(a) } };
const _: () = { use apexkv_client::protocol::archive; };
const _: () = { use apexkv_client::protocol::archive::ARCHIVE_CHANGES; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::ARCHIVE_CHANGES; const _: () = assert!(apexkv_client::protocol::archive::ARCHIVE_CHANGES == 6u8); };
const _: () = { use apexkv_client::protocol::archive::ARCHIVE_FORGET; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::ARCHIVE_FORGET; const _: () = assert!(apexkv_client::protocol::archive::ARCHIVE_FORGET == 8u8); };
const _: () = { use apexkv_client::protocol::archive::ARCHIVE_REPORT; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::ARCHIVE_REPORT; const _: () = assert!(apexkv_client::protocol::archive::ARCHIVE_REPORT == 7u8); };
const _: () = { use apexkv_client::protocol::archive::CHANGES_DIVERGED; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::CHANGES_DIVERGED; const _: () = assert!(apexkv_client::protocol::archive::CHANGES_DIVERGED == 3u8); };
const _: () = { use apexkv_client::protocol::archive::CHANGES_GAP; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::CHANGES_GAP; const _: () = assert!(apexkv_client::protocol::archive::CHANGES_GAP == 1u8); };
const _: () = { use apexkv_client::protocol::archive::CHANGES_OPEN; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::CHANGES_OPEN; const _: () = assert!(apexkv_client::protocol::archive::CHANGES_OPEN == 0u8); };
const _: () = { use apexkv_client::protocol::archive::CHANGES_OTHER_CLUSTER; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::CHANGES_OTHER_CLUSTER; const _: () = assert!(apexkv_client::protocol::archive::CHANGES_OTHER_CLUSTER == 2u8); };
const _: () = { fn probe<'this>(a: &'this apexkv_client::tls::files::CaBundle) -> &'this [rustls::pki_types::CertificateDer<'static>] { <apexkv_client::tls::files::CaBundle>::certificates(a) } };
const _: () = { fn probe() -> apexkv_client::user::Grant { <apexkv_client::user::Grant>::backup() } };
const _: () = { fn probe(a: &apexkv_client::user::User) -> bool { <apexkv_client::user::User>::may_back_up(a) } };
const _: () = { fn probe(a: apexkv_chaos::etcd::Client, b: apexkv_chaos::transport::Connector) -> apexkv_chaos::etcd::Client { <apexkv_chaos::etcd::Client>::with_connector(a, b) } };
const _: () = { use apexkv_chaos::transport; };
const _: () = { use apexkv_chaos::transport::Connector; };
const _: () = { fn probe(a: rustls::ClientConfig) -> apexkv_chaos::transport::Connector { <apexkv_chaos::transport::Connector>::with_tls(a) } };
const _: () = { fn probe(a: &apexkv_chaos::transport::Connector, b: &str, c: std::time::Duration) -> std::io::Result<apexkv_chaos::transport::Transport> { <apexkv_chaos::transport::Connector>::connect(a, b, c) } };
const _: () = { fn probe(_: &apexkv_chaos::transport::Connector) { fn has<X: Clone + Default + Send + Sync + std::fmt::Debug + std::panic::RefUnwindSafe + std::panic::UnwindSafe>() {} has::<apexkv_chaos::transport::Connector>() } };
const _: () = { use apexkv_chaos::transport::Transport; };
const _: () = { fn probe(value: apexkv_chaos::transport::Transport) { match value {
        apexkv_chaos::transport::Transport::Plain(f0) => { let _: std::net::TcpStream = f0; }
        apexkv_chaos::transport::Transport::Tls(f0) => { let _: Box<rustls::StreamOwned<rustls::ClientConnection, std::net::TcpStream>> = f0; }
    } } };
const _: () = { fn probe(a: &apexkv_chaos::transport::Transport) -> bool { <apexkv_chaos::transport::Transport>::is_private(a) } };
const _: () = { fn probe(_: &apexkv_chaos::transport::Transport) { fn has<X: Send + Sync + std::fmt::Debug + std::io::Read + std::io::Write + std::panic::RefUnwindSafe + std::panic::UnwindSafe>() {} has::<apexkv_chaos::transport::Transport>() } };
const _: () = { use apexkv::Allocator; };
const _: () = { fn probe(value: apexkv::Allocator) { match value {
        apexkv::Allocator => {}
    } } };
const _: () = { fn probe(_: &apexkv::Allocator) { fn has<X: Send + Sync + std::alloc::GlobalAlloc + std::fmt::Debug>() {} has::<apexkv::Allocator>() } };
const _: () = { fn probe(a: &mut apexkv::raft::Node, b: u64, c: u64) { <apexkv::raft::Node>::learn_commit(a, b, c) } };
const _: () = { use apexkv::raft::quorum::reached_by_pair; };
const _: () = { fn probe(a: &[apexkv::raft::NodeId], b: apexkv::raft::NodeId, c: apexkv::raft::NodeId) -> bool { apexkv::raft::quorum::reached_by_pair(a, b, c) } };
