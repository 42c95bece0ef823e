//! How many clients of this node each proxy has, for the status page.

use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;

const LISTED_MAX: usize = 20;

#[derive(Default)]
pub(crate) struct ProxyClients(Mutex<BTreeMap<String, usize>>);

impl ProxyClients {
    /// Counts a client of the proxy `name` while `serve` runs.
    pub(crate) fn count_during<T>(&self, name: &str, serve: impl FnOnce() -> T) -> T {
        *self.0.lock().entry(name.to_owned()).or_default() += 1;
        let result = serve();
        let mut counts = self.0.lock();
        if let Some((name, count @ 2..)) = counts.remove_entry(name) {
            counts.insert(name, count - 1);
        }
        result
    }

    /// Returns the proxies with the most clients.
    pub(crate) fn busiest(&self) -> Vec<(String, usize)> {
        let mut all: Vec<_> = self.0.lock().clone().into_iter().collect();
        all.sort_by_key(|(_, count)| Reverse(*count));
        all.truncate(LISTED_MAX);
        all
    }
}
