//! The bank workload, which runs alongside the mixed clients. Clients transfer money between a few accounts in
//! transactions and increment one counter. Every snapshot of the accounts must have the same sum, and at the end every
//! acknowledged increment must have been applied exactly once. Each client also sets keys with a TTL, which must not
//! expire early.

use super::session::{LoadSession, LoadSettings};
use apexkv_client::{Client, Error, KeyState, Transacted, Transaction};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Number of bank clients.
pub(crate) const CLIENTS: usize = 2;
const ACCOUNTS: u64 = 5;
/// Initial balance of each account.
const INITIAL_BALANCE: i64 = 100;
/// Range of TTLs in milliseconds: longer than most faults last.
const TTL_MS: std::ops::Range<u64> = 500..5_000;
/// Maximum pause of a client between two operations.
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// A key with a TTL, and the earliest time at which it may expire.
type ExpiringKey = (Vec<u8>, Instant);

/// What the bank clients have observed.
#[derive(Clone, Debug, Default)]
pub(crate) struct BankLedger {
    pub(crate) transfers: u64,
    /// Number of snapshots of all accounts that were checked.
    pub(crate) snapshots: u64,
    /// Acknowledged increments.
    pub(crate) added: u64,
    /// The counter values that the increments returned. They must all differ.
    pub(crate) sums: Vec<i64>,
    /// Increments with an unknown outcome.
    pub(crate) unknown: u64,
    /// Keys that were seen to have expired.
    pub(crate) expired: u64,
    /// The newest known version of each account. No later snapshot may have an older one.
    pub(crate) seen: [u64; ACCOUNTS as usize],
    /// Descriptions of the violations found.
    pub(crate) violations: Vec<String>,
}

impl BankLedger {
    pub(crate) fn add(&mut self, other: BankLedger) {
        self.transfers += other.transfers;
        self.snapshots += other.snapshots;
        self.added += other.added;
        self.unknown += other.unknown;
        self.sums.extend(other.sums);
        self.expired += other.expired;
        self.seen = std::array::from_fn(|account| self.seen[account].max(other.seen[account]));
        self.violations.extend(other.violations);
    }

    /// Checks a snapshot of all accounts. Returns the balances, or `None` if the accounts have not been created yet.
    fn check_snapshot(&mut self, keys: &[KeyState]) -> Option<Vec<i64>> {
        if self.transfers + self.snapshots == 0 && keys.iter().all(|key| key.version == 0) {
            return None;
        }
        let texts: Vec<_> =
            keys.iter().map(|key| String::from_utf8_lossy(key.value.as_deref().unwrap_or_default())).collect();
        let accounts: Vec<i64> = texts.iter().map(|text| text.parse().unwrap_or(i64::MIN / 8)).collect();
        let expected = INITIAL_BALANCE * ACCOUNTS as i64;
        if accounts.iter().sum::<i64>() != expected {
            self.violations.push(format!("the accounts have {texts:?}, together not {expected}"));
        }
        // A stale snapshot has the right sum too, so also check the versions.
        for (account, (seen, key)) in self.seen.iter_mut().zip(keys).enumerate() {
            if key.version < *seen {
                self.violations.push(format!(
                    "account {account} has version {} after a transfer or a read with version {seen}",
                    key.version
                ));
            }
            *seen = key.version;
        }
        self.snapshots += 1;
        Some(accounts)
    }

    /// If `last` is `None`, sets a new key with a TTL. Otherwise checks that `last` has not expired early. Returns the
    /// key to watch next.
    fn check_expiry(
        &mut self,
        client: &mut Client,
        last: Option<ExpiringKey>,
        settings: &LoadSettings,
        rng: &mut ChaCha8Rng,
    ) -> Option<ExpiringKey> {
        let Some((key, expires_at)) = last else {
            // A new key each time: a write with an unknown outcome may take effect later.
            let key = format!("{}-mortal_{:x}", settings.prefix, rng.random::<u64>()).into_bytes();
            let ttl = Duration::from_millis(rng.random_range(TTL_MS));
            let expires_at = Instant::now() + ttl;
            client.set_for(&key, b"1", ttl).ok()?;
            return Some((key, expires_at));
        };
        if !client.get(&key).is_ok_and(|found| found.is_none()) {
            return Some((key, expires_at));
        }
        self.expired += 1;
        let early = expires_at.saturating_duration_since(Instant::now());
        if !early.is_zero() {
            self.violations.push(format!("the key {} expired at least {early:?} too early", key.escape_ascii()));
        }
        None
    }

    /// Reads the accounts and the counter back and checks them, after the clients have stopped.
    pub(crate) fn verify(&mut self, client: &mut Client, settings: &LoadSettings) -> Result<(), Error> {
        if let Transacted::Done { keys, .. } = client.transact(&read_all_accounts(settings))? {
            self.check_snapshot(&keys);
        }
        let value = client.get(&counter(settings))?.unwrap_or(b"0".to_vec());
        let value = String::from_utf8_lossy(&value).into_owned();
        self.sums.sort_unstable();
        if let Some(twice) = self.sums.windows(2).find(|pair| pair[0] == pair[1]) {
            self.violations.push(format!("two increments of the counter both returned {}", twice[0]));
        }
        let possible = self.added..=self.added + self.unknown;
        if !value.parse().is_ok_and(|value| possible.contains(&value)) {
            let BankLedger { added, unknown, .. } = *self;
            self.violations.push(format!(
                "the counter is {value} after {added} acknowledged increments and {unknown} unknown ones"
            ));
        }
        Ok(())
    }
}

fn account(settings: &LoadSettings, number: u64) -> Vec<u8> {
    format!("{}-account_{number}", settings.prefix).into_bytes()
}

/// Returns the key of the counter.
pub(super) fn counter(settings: &LoadSettings) -> Vec<u8> {
    format!("{}-counter", settings.prefix).into_bytes()
}

/// Returns the bank's keys, except those with a TTL.
pub(crate) fn keys(settings: &LoadSettings) -> Vec<Vec<u8>> {
    (0..ACCOUNTS).map(|number| account(settings, number)).chain([counter(settings)]).collect()
}

fn read_all_accounts(settings: &LoadSettings) -> Transaction {
    (0..ACCOUNTS).fold(Transaction::new(), |view, number| view.read(&account(settings, number)))
}

/// Runs one bank client until the session ends. The first one repeats writes exactly once.
pub(crate) fn run_client(session: &Arc<LoadSession>, number: usize) -> BankLedger {
    let settings = &session.settings;
    let mut client = session.client(number == 0);
    let mut rng = ChaCha8Rng::seed_from_u64(settings.seed.wrapping_add(0x6261_6e6b_0000 + number as u64));
    let mut ledger = BankLedger::default();
    let mut last_sum = 0;
    let mut expiring = None;
    while session.is_writing() {
        match client.add(&counter(settings), 1) {
            Ok(sum) => {
                if sum <= last_sum {
                    ledger.violations.push(format!(
                        "a client's increment returned {sum} after its previous one returned {last_sum}"
                    ));
                }
                last_sum = sum;
                ledger.added += 1;
                ledger.sums.push(sum);
            }
            Err(Error::Unknown { .. }) => ledger.unknown += 1,
            Err(_) => {}
        }
        if let Ok(found) = client.get_recent(&counter(settings), Duration::from_secs(1)) {
            let sum = found.and_then(|(_, value)| String::from_utf8_lossy(&value).parse().ok()).unwrap_or(0);
            if sum < last_sum {
                ledger
                    .violations
                    .push(format!("a client's stale read returned {sum} after its own increment returned {last_sum}"));
            }
        }
        expiring = ledger.check_expiry(&mut client, expiring, settings, &mut rng);
        if let Ok(Transacted::Done { keys, .. }) = client.transact(&read_all_accounts(settings)) {
            let (transfer, accounts) = match ledger.check_snapshot(&keys) {
                None => (create_accounts(settings), (0..ACCOUNTS as usize).collect()),
                Some(money) => random_transfer(settings, &keys, &money, &mut rng),
            };
            if let Ok(Transacted::Done { version, .. }) = client.transact(&transfer) {
                ledger.transfers += 1;
                for account in accounts {
                    ledger.seen[account] = version;
                }
            }
        }
        std::thread::sleep(Duration::from_micros(rng.random_range(0..PAUSE_MAX.as_micros() as u64)));
    }
    ledger
}

fn create_accounts(settings: &LoadSettings) -> Transaction {
    (0..ACCOUNTS).fold(Transaction::new(), |open, number| {
        let key = account(settings, number);
        open.check(&key, 0).set(&key, INITIAL_BALANCE.to_string().as_bytes())
    })
}

/// Returns a random transfer and the indexes of its two accounts.
fn random_transfer(
    settings: &LoadSettings,
    keys: &[KeyState],
    money: &[i64],
    rng: &mut ChaCha8Rng,
) -> (Transaction, Vec<usize>) {
    let from = rng.random_range(0..ACCOUNTS) as usize;
    let to = (from + rng.random_range(1..ACCOUNTS) as usize) % ACCOUNTS as usize;
    let amount = rng.random_range(1..50);
    let mut transfer = Transaction::new();
    for (at, change) in [(from, -amount), (to, amount)] {
        let key = account(settings, at as u64);
        let balance = money[at] + change;
        transfer = transfer.check(&key, keys[at].version).set(&key, balance.to_string().as_bytes());
    }
    (transfer, vec![from, to])
}

#[cfg(test)]
mod tests;
