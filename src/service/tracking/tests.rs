use super::*;
use crate::replica::permissions::Permissions;
use crate::service::users::access::Access;
use crate::storage::files::record::{Operation, encode_operation};
use crate::storage::fixture;
use crate::storage::recovery::OpenedStorage;

#[derive(Default)]
struct Recorder(Mutex<Vec<String>>);

impl CacheOwner for Recorder {
    fn access(&self) -> Access {
        Permissions::Root.into()
    }

    fn invalidate(&self, keys: Option<&[KeyName]>) {
        let text = keys.map_or(b"all".to_vec(), |keys| keys.join(&b' '));
        self.0.lock().push(String::from_utf8_lossy(&text).into_owned());
    }

    fn close(&self) {}
}

struct Fixture {
    storage: OpenedStorage,
    memory: Share,
    recorder: Arc<Recorder>,
    cache: TrackedCache,
}

impl Fixture {
    fn new() -> Fixture {
        let memory = Share::new(16 << 10, Arc::default());
        let recorder = Arc::<Recorder>::default();
        let cache = TrackedCache::new(&Arc::default(), 1, Arc::clone(&recorder) as _, &memory);
        Fixture { storage: fixture::open(), memory, recorder, cache }
    }

    fn apply(&mut self, operation: Operation<'_>) -> u64 {
        let mut record = Vec::new();
        encode_operation(&mut record, &operation);
        fixture::apply(&mut self.storage, &record).id.index
    }

    fn write(&mut self, key: &str) -> u64 {
        self.apply(Operation::Set { key: key.as_bytes(), value: b"v" })
    }

    fn begin_read(&self, key: &str) {
        self.cache.hold();
        self.cache.remember(key.as_bytes(), self.storage.store.applied());
    }

    fn read(&self, key: &str) {
        self.begin_read(key);
        self.cache.release(&[]);
    }

    fn told(&self) -> String {
        self.cache.caches.advance(&self.storage.store);
        std::mem::take(&mut *self.recorder.0.lock()).join("; ")
    }
}

#[test]
fn only_the_first_change_after_a_read_is_announced_and_not_before_its_reply() {
    let mut it = Fixture::new();
    it.write("before");
    it.begin_read("before");
    it.begin_read("during");
    it.write("during");
    it.write("unread");
    assert_eq!(it.told(), "");
    it.cache.release(&[]);
    assert_eq!(it.told(), "during");
    it.write("during");
    it.write("before");
    assert_eq!(it.told(), "before");
    assert_eq!(it.memory.left(), it.memory.limit());
}

#[test]
fn an_own_revision_is_left_out_whenever_it_is_applied_unless_a_key_may_have_expired() {
    let mut it = Fixture::new();
    it.begin_read("k");
    let first = it.write("k");
    assert_eq!(it.told(), "");
    it.cache.release(&[first, first + 1, first + 2]);
    it.apply(Operation::SetWithLife { key: b"k", value: b"v", life: 5 });
    assert_eq!(it.told(), "");
    it.apply(Operation::Remove { key: b"k" });
    assert_eq!(it.told(), "k");
}

#[test]
fn a_gap_in_the_history_flushes_the_cache() {
    let mut it = Fixture::new();
    it.read("k");
    let revision = it.write("k");
    it.storage.store.history().compact(revision);
    assert_eq!(it.told(), "all");
}

#[test]
fn too_many_keys_or_held_changes_flush_the_cache_after_the_replies() {
    for is_broadcast in [false, true] {
        let mut it = Fixture::new();
        if is_broadcast {
            it.cache.add_prefixes(&[b"k"[..].into()], 0).expect("one prefix fits");
        }
        it.cache.hold();
        for number in 0..100 {
            let key = format!("k{number}");
            if is_broadcast {
                it.write(&key);
            } else {
                it.begin_read(&key);
            }
            assert_eq!(it.told(), "");
            assert!(!it.memory.is_above(3));
        }
        it.cache.release(&[]);
        assert_eq!(it.told(), "all");
        drop(it.cache);
        assert_eq!(it.memory.left(), it.memory.limit());
    }
}

#[test]
fn neither_a_slow_reply_nor_a_backlog_of_changes_keeps_a_cache_stale() {
    let mut it = Fixture::new();
    it.read("cached");
    it.begin_read("slow");
    it.write("cached");
    for expected in ["", "", "all"] {
        assert_eq!(it.told(), expected);
        it.cache.caches.flush_overdue(0);
    }
    it.cache.release(&[]);
    assert_eq!(it.told(), "all; cached");
    let unread = it.write("other");
    it.cache.caches.flush_overdue(unread);
    assert_eq!(it.told(), "all");
}
