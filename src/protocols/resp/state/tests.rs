use super::*;
use crate::protocols::resp::parse::request_of;
use crate::service::budgets::memory::ClientMemory;
use std::assert_matches;

/// Queues `count` copies of a command, on a node with `total` bytes for clients.
fn queue(total: usize, count: usize, args: &[&[u8]]) -> Result<(), Stop> {
    let memory = ClientMemory::new(total).session.reservation();
    let mut queue = MultiQueue { commands: Some(Vec::new()), scripts: HashSet::new(), database: 0, memory };
    let command = QueuedCommand::Answered(request_of(args.iter().copied()), Vec::new());
    for _ in 0..count {
        queue.push(command.clone())?;
    }
    Ok(())
}

#[test]
fn a_transaction_is_limited_by_memory_alone() {
    // A node with 1 GiB has this much for clients.
    assert!(queue(256 << 20, 250_000, &[b"XADD", &[0; 30], b"*", &[0; 10], &[0; 10]]).is_ok());
    assert!(queue(256 << 20, 40_000, &[b"SET", &[0; 20], &[0; 1 << 10]]).is_ok());
    // These have 0.6 MB as they arrive, and 1.4 MB with the positions of their arguments.
    let refused = queue(4 << 20, 100, &[&b""[..]; 1_000]);
    assert_matches!(refused, Err(Stop::Abort(fault)) if fault.text.contains("at most 1 MiB"));
}
