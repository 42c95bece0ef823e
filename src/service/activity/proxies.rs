//! How many clients of this node each proxy has, for the status page.

use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

const LISTED_MAX: usize = 20;
/// A host name and a port.
const NAME_CHARS_MAX: usize = 70;

#[derive(Default)]
pub(crate) struct ProxyClients(Mutex<BTreeMap<String, usize>>);

impl ProxyClients {
    /// Returns the proxies with the most clients.
    pub(crate) fn busiest(&self) -> Vec<(String, usize)> {
        let mut all: Vec<_> = self.0.lock().clone().into_iter().collect();
        all.sort_by_key(|(_, count)| Reverse(*count));
        all.truncate(LISTED_MAX);
        all
    }
}

/// One client of a proxy. It counts from its login until it is dropped, so that strangers cannot write on the page.
pub(crate) struct ProxyClient {
    all: Arc<ProxyClients>,
    proxy: String,
    is_counted: bool,
}

impl ProxyClient {
    pub(crate) fn new(all: &Arc<ProxyClients>, proxy: &str) -> ProxyClient {
        ProxyClient { all: Arc::clone(all), proxy: proxy.chars().take(NAME_CHARS_MAX).collect(), is_counted: false }
    }

    pub(crate) fn count(&mut self) {
        if !self.is_counted {
            self.is_counted = true;
            *self.all.0.lock().entry(self.proxy.clone()).or_default() += 1;
        }
    }
}

impl Drop for ProxyClient {
    fn drop(&mut self) {
        let mut counts = self.all.0.lock();
        if self.is_counted
            && let Some((proxy, count @ 2..)) = counts.remove_entry(&self.proxy)
        {
            counts.insert(proxy, count - 1);
        }
    }
}
