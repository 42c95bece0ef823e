//! The bank workload, which runs alongside the mixed clients. Clients transfer money between a few accounts in transactions and increment
//! one counter. Every snapshot of the accounts must have the same sum, and at the end every acknowledged increment must have been applied
//! exactly once. Each client also sets keys with a TTL, which must not expire early.

use super::session::{Session, Settings};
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
const MONEY: i64 = 100;
/// Range of TTLs in milliseconds: longer than most faults last.
const LIFE: std::ops::Range<u64> = 500..5_000;
/// Maximum pause of a client between two operations.
const PAUSE_MAX: Duration = Duration::from_millis(5);

/// A key with a TTL, and the earliest time at which it may expire.
type Mortal = (Vec<u8>, Instant);

/// What the bank clients have observed.
#[derive(Clone, Debug, Default)]
pub(crate) struct Books {
    pub(crate) transfers: u64,
    /// Number of snapshots of all accounts that were checked.
    pub(crate) views: u64,
    /// Acknowledged increments.
    pub(crate) added: u64,
    /// The counter values that the increments returned. They must all differ.
    pub(crate) sums: Vec<i64>,
    /// Increments with an unknown outcome.
    pub(crate) unknown: u64,
    /// Keys that were seen to have expired.
    pub(crate) ended: u64,
    /// The newest known version of each account. No later snapshot may have an older one.
    pub(crate) seen: [u64; ACCOUNTS as usize],
    /// Descriptions of the violations found.
    pub(crate) faults: Vec<String>,
}

impl Books {
    pub(crate) fn add(&mut self, other: Books) {
        self.transfers += other.transfers;
        self.views += other.views;
        self.added += other.added;
        self.unknown += other.unknown;
        self.sums.extend(other.sums);
        self.ended += other.ended;
        self.seen = std::array::from_fn(|account| self.seen[account].max(other.seen[account]));
        self.faults.extend(other.faults);
    }

    /// Checks a snapshot of all accounts. Returns the balances, or `None` if the accounts have not been created yet.
    fn view(&mut self, keys: &[KeyState]) -> Option<Vec<i64>> {
        if self.transfers + self.views == 0 && keys.iter().all(|key| key.version == 0) {
            return None;
        }
        let texts: Vec<_> = keys.iter().map(|key| String::from_utf8_lossy(key.value.as_deref().unwrap_or_default())).collect();
        let accounts: Vec<i64> = texts.iter().map(|text| text.parse().unwrap_or(i64::MIN / 8)).collect();
        let expected = MONEY * ACCOUNTS as i64;
        if accounts.iter().sum::<i64>() != expected {
            self.faults.push(format!("the accounts have {texts:?}, together not {expected}"));
        }
        // A stale snapshot has the right sum too, so also check the versions.
        for (account, (seen, key)) in self.seen.iter_mut().zip(keys).enumerate() {
            if key.version < *seen {
                self.faults.push(format!("account {account} has version {} after a transfer or a read with version {seen}", key.version));
            }
            *seen = key.version;
        }
        self.views += 1;
        Some(accounts)
    }

    /// If `last` is `None`, sets a new key with a TTL. Otherwise checks that `last` has not expired early. Returns the key to watch next.
    fn watch_end(&mut self, client: &mut Client, last: Option<Mortal>, settings: &Settings, chance: &mut ChaCha8Rng) -> Option<Mortal> {
        let Some((key, end)) = last else {
            // A new key each time: a write with an unknown outcome may take effect later.
            let key = format!("{}-mortal_{:x}", settings.prefix, chance.random::<u64>()).into_bytes();
            let life = Duration::from_millis(chance.random_range(LIFE));
            let end = Instant::now() + life;
            return client.set_for(&key, b"1", life).is_ok().then_some((key, end));
        };
        if !client.get(&key).is_ok_and(|found| found.is_none()) {
            return Some((key, end));
        }
        self.ended += 1;
        let early = end.saturating_duration_since(Instant::now());
        if !early.is_zero() {
            self.faults.push(format!("the key {} expired at least {early:?} too early", key.escape_ascii()));
        }
        None
    }

    /// Reads the accounts and the counter back and checks them, after the clients have stopped.
    pub(crate) fn close(&mut self, client: &mut Client, settings: &Settings) -> Result<(), Error> {
        if let Transacted::Done { keys, .. } = client.transact(&look_at_all(settings))? {
            self.view(&keys);
        }
        let value = client.get(&counter(settings))?.unwrap_or(b"0".to_vec());
        let value = String::from_utf8_lossy(&value).into_owned();
        self.sums.sort_unstable();
        if let Some(twice) = self.sums.windows(2).find(|pair| pair[0] == pair[1]) {
            self.faults.push(format!("two increments of the counter both returned {}", twice[0]));
        }
        let possible = self.added..=self.added + self.unknown;
        if !value.parse().is_ok_and(|value| possible.contains(&value)) {
            let (added, unknown) = (self.added, self.unknown);
            self.faults.push(format!("the counter is {value} after {added} acknowledged increments and {unknown} unknown ones"));
        }
        Ok(())
    }
}

fn account(settings: &Settings, number: u64) -> Vec<u8> {
    format!("{}-account_{number}", settings.prefix).into_bytes()
}

/// Returns the key of the counter.
pub(super) fn counter(settings: &Settings) -> Vec<u8> {
    format!("{}-counter", settings.prefix).into_bytes()
}

/// Returns the bank's keys, except those with a TTL.
pub(crate) fn keys(settings: &Settings) -> Vec<Vec<u8>> {
    (0..ACCOUNTS).map(|number| account(settings, number)).chain([counter(settings)]).collect()
}

fn look_at_all(settings: &Settings) -> Transaction {
    (0..ACCOUNTS).fold(Transaction::new(), |view, number| view.read(&account(settings, number)))
}

/// Runs one bank client until the session ends.
pub(crate) fn trade(session: &Arc<Session>, number: usize) -> Books {
    let settings = &session.settings;
    let mut client = session.client(|_| ()).expect("endpoints and timeouts were validated during argument parsing");
    let mut chance = ChaCha8Rng::seed_from_u64(settings.seed.wrapping_add(0x6261_6e6b_0000 + number as u64));
    let (mut books, mut last_sum, mut mortal) = (Books::default(), 0, None);
    while session.is_writing() {
        match client.add(&counter(settings), 1) {
            Ok(sum) => {
                if sum <= last_sum {
                    books.faults.push(format!("a client's increment returned {sum} after its previous one returned {last_sum}"));
                }
                (books.added, last_sum) = (books.added + 1, sum);
                books.sums.push(sum);
            }
            Err(Error::Unknown { .. }) => books.unknown += 1,
            Err(_) => {}
        }
        if let Ok(found) = client.get_recent(&counter(settings), Duration::from_secs(1)) {
            let sum = found.and_then(|(_, value)| String::from_utf8_lossy(&value).parse().ok()).unwrap_or(0);
            if sum < last_sum {
                books.faults.push(format!("a client's stale read returned {sum} after its own increment returned {last_sum}"));
            }
        }
        mortal = books.watch_end(&mut client, mortal, settings, &mut chance);
        if let Ok(Transacted::Done { keys, .. }) = client.transact(&look_at_all(settings)) {
            let (transfer, accounts) = match books.view(&keys) {
                None => (open(settings), (0..ACCOUNTS as usize).collect()),
                Some(money) => move_some(settings, &keys, &money, &mut chance),
            };
            if let Ok(Transacted::Done { version, .. }) = client.transact(&transfer) {
                books.transfers += 1;
                accounts.into_iter().for_each(|account| books.seen[account] = version);
            }
        }
        std::thread::sleep(Duration::from_micros(chance.random_range(0..PAUSE_MAX.as_micros() as u64)));
    }
    books
}

fn open(settings: &Settings) -> Transaction {
    (0..ACCOUNTS).fold(Transaction::new(), |open, number| {
        let key = account(settings, number);
        open.check(&key, 0).set(&key, MONEY.to_string().as_bytes())
    })
}

/// Returns a random transfer and the indexes of its two accounts.
fn move_some(settings: &Settings, keys: &[KeyState], money: &[i64], chance: &mut ChaCha8Rng) -> (Transaction, Vec<usize>) {
    let from = chance.random_range(0..ACCOUNTS) as usize;
    let to = (from + chance.random_range(1..ACCOUNTS) as usize) % ACCOUNTS as usize;
    let amount = chance.random_range(1..50);
    let transfer = [(from, -amount), (to, amount)].into_iter().fold(Transaction::new(), |transfer, (at, change)| {
        let key = account(settings, at as u64);
        transfer.check(&key, keys[at].version).set(&key, (money[at] + change).to_string().as_bytes())
    });
    (transfer, vec![from, to])
}

#[cfg(test)]
mod tests {
    use super::*;
    use apexkv_client::testing::MemoryNode;

    fn settings(node: &MemoryNode) -> Settings {
        Settings {
            endpoints: vec![node.endpoint()],
            prefix: "test".to_owned(),
            writers: 0,
            mixed: 1,
            redis: false,
            keys: 1,
            rate: None,
            depth: 1,
            value_bytes: 0,
            attempt_timeout: Duration::from_secs(5),
            seed: 1,
            show_events: false,
        }
    }

    #[test]
    fn money_that_vanishes_and_additions_that_are_lost_are_faults() {
        let node = MemoryNode::start().expect("a free port");
        let settings = settings(&node);
        let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
        let mut faults = |mut books: Books| {
            books.close(&mut client, &settings).expect("an answer");
            books.faults.len()
        };
        assert_eq!(faults(Books::default()), 0, "the accounts were never created");
        assert_eq!(faults(Books { unknown: 1, ..Books::default() }), 0, "the increment had no effect");
        assert_eq!(faults(Books { transfers: 1, ..Books::default() }), 1, "all accounts have vanished");
        assert_eq!(faults(Books { added: 1, ..Books::default() }), 1, "the increment is lost");
        let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
        client.transact(&open(&settings)).expect("written");
        let mut books = Books::default();
        books.close(&mut client, &settings).expect("an answer");
        assert_eq!((books.views, books.faults.len()), (1, 0));
        let mut later = Books { seen: [0, 0, 1_000, 0, 0], ..Books::default() };
        later.close(&mut client, &settings).expect("an answer");
        assert_eq!(later.faults.len(), 1, "the sum is right, but a transfer is lost: {:?}", later.faults);
        client.set(&account(&settings, 2), b"99").expect("written");
        books.close(&mut client, &settings).expect("an answer");
        assert_eq!(books.faults.len(), 1, "{:?}", books.faults);
    }

    #[test]
    fn a_value_that_ends_too_early_is_a_fault() {
        let node = MemoryNode::start().expect("a free port");
        let (settings, mut books, mut chance) = (settings(&node), Books::default(), ChaCha8Rng::seed_from_u64(1));
        let mut client = Client::builder().endpoints([node.endpoint()]).build().expect("good settings");
        let mortal = books.watch_end(&mut client, None, &settings, &mut chance).expect("written");
        let (key, soon) = (mortal.0.clone(), Instant::now());
        let mortal = (key.clone(), soon + Duration::from_secs(3600));
        client.delete(&key).expect("an answer");
        assert_eq!(books.watch_end(&mut client, Some((key, soon)), &settings, &mut chance), None);
        assert_eq!((books.ended, books.faults.len()), (1, 0), "its TTL had elapsed");
        books.watch_end(&mut client, Some(mortal), &settings, &mut chance);
        assert_eq!(books.faults.len(), 1);
    }
}
