//! The public API of apexkv-client, apexkv-chaos, apexkv in 0.6.0, where it is new. Written by `generate.py`; do not edit.

const _: () = { fn probe(a: &mut apexkv_client::Client, b: u128, c: std::time::Duration) -> Result<(), apexkv_client::Error> { <apexkv_client::Client>::report_copy(a, b, c) } };
const _: () = { fn probe(a: &mut apexkv_client::Client, b: &str, c: u64, d: &apexkv_client::user::Account) -> Result<u64, apexkv_client::Error> { <apexkv_client::Client>::put_account(a, b, c, d) } };
const _: () = { fn probe(a: &mut apexkv_client::Client) -> Result<Vec<apexkv_client::user::AccountEntry>, apexkv_client::Error> { <apexkv_client::Client>::accounts(a) } };
const _: () = { fn probe(a: &apexkv_client::Client, b: &str) -> Result<apexkv_client::user::OldSecretReport, apexkv_client::Error> { <apexkv_client::Client>::old_secrets(a, b) } };
const _: () = { use apexkv_client::protocol::AUTH_OLD_SECRETS; };
const _: () = { const _: u8 = apexkv_client::protocol::AUTH_OLD_SECRETS; const _: () = assert!(apexkv_client::protocol::AUTH_OLD_SECRETS == 5u8); };
const _: () = { use apexkv_client::protocol::archive::ARCHIVE_COPY; };
const _: () = { const _: u8 = apexkv_client::protocol::archive::ARCHIVE_COPY; const _: () = assert!(apexkv_client::protocol::archive::ARCHIVE_COPY == 9u8); };
const _: () = { fn probe(a: &mut apexkv_client::tls::seal::Seal) { <apexkv_client::tls::seal::Seal>::shrink(a) } };
const _: () = { use apexkv_client::user::Account; };
const _: () = { fn probe(a: apexkv_client::user::User, b: Option<u8>) -> Result<apexkv_client::user::Account, String> { <apexkv_client::user::Account>::new(a, b) } };
const _: () = { fn probe<'this>(a: &'this apexkv_client::user::Account) -> &'this apexkv_client::user::User { <apexkv_client::user::Account>::user(a) } };
const _: () = { fn probe(a: &apexkv_client::user::Account) -> Option<u8> { <apexkv_client::user::Account>::database(a) } };
const _: () = { fn probe(a: &apexkv_client::user::Account) -> Vec<u8> { <apexkv_client::user::Account>::encode(a) } };
const _: () = { fn probe(a: &[u8]) -> Option<apexkv_client::user::Account> { <apexkv_client::user::Account>::decode(a) } };
const _: () = { fn probe(_: &apexkv_client::user::Account) { fn has<X: Clone + Default + Eq + From<apexkv_client::user::User> + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::user::Account>() } };
const _: () = { use apexkv_client::user::AccountEntry; };
const _: () = { fn probe(value: apexkv_client::user::AccountEntry) { match value {
        apexkv_client::user::AccountEntry { name: f0, version: f1, account: f2, removed: f3, .. } => { let _: String = f0; let _: u64 = f1; let _: Option<apexkv_client::user::Account> = f2; let _: bool = f3; }
    } } };
const _: () = { fn probe(_: &apexkv_client::user::AccountEntry) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::user::AccountEntry>() } };
const _: () = { use apexkv_client::user::DATABASE_COUNT; };
const _: () = { const _: u8 = apexkv_client::user::DATABASE_COUNT; const _: () = assert!(apexkv_client::user::DATABASE_COUNT == 16u8); };
const _: () = { use apexkv_client::user::OldSecretReport; };
const _: () = { fn probe(value: apexkv_client::user::OldSecretReport) { match value {
        apexkv_client::user::OldSecretReport { uptime: f0, users: f1, .. } => { let _: std::time::Duration = f0; let _: std::collections::BTreeMap<String, apexkv_client::user::OldSecretUse> = f1; }
    } } };
const _: () = { fn probe(_: &apexkv_client::user::OldSecretReport) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::user::OldSecretReport>() } };
const _: () = { use apexkv_client::user::OldSecretUse; };
const _: () = { fn probe(value: apexkv_client::user::OldSecretUse) { match value {
        apexkv_client::user::OldSecretUse { connections: f0, idle: f1, address: f2, .. } => { let _: u64 = f0; let _: std::time::Duration = f1; let _: String = f2; }
    } } };
const _: () = { fn probe(_: &apexkv_client::user::OldSecretUse) { fn has<X: Clone + Eq + PartialEq + Send + Sync + std::fmt::Debug>() {} has::<apexkv_client::user::OldSecretUse>() } };
const _: () = { fn probe(_: &apexkv_client::user::Account) { fn has<X: From<apexkv_client::user::User>>() {} has::<apexkv_client::user::Account>() } };
