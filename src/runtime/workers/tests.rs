use super::*;
use std::sync::Barrier;

impl WorkerTask for Arc<Barrier> {
    fn run(self) {
        self.wait();
    }
}

#[test]
fn tasks_that_block_hold_up_no_other() {
    let workers = WorkerPool::new("worker", 100);
    let barrier = Arc::new(Barrier::new(21));
    for _ in 0..3 {
        workers.submit((0..20).map(|_| Arc::clone(&barrier)));
        barrier.wait();
    }
    assert!(workers.state.lock().threads >= 20);
}
