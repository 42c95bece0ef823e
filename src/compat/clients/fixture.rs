//! A client port above feature level 1, for the fuzz target `commands`.

use super::*;
use crate::storage::files::membership::LEVEL_MAX;

/// Like [`ClientPort::attach`], but at the highest feature level or at level 2. The port does not count as embedded,
/// since such a port never leaves level 1. Only the executors run: nothing delivers logged messages, invalidations or
/// the events of watches.
pub(crate) fn attach(
    port: &mut ClientPort,
    events: Sender<Event<ReplyTo>>,
    read_index: Arc<ReadIndexQueue<ReplyTo>>,
    values: Values,
    stays_at_2: bool,
) -> Result<()> {
    read_index.set_level(if stays_at_2 { 2 } else { LEVEL_MAX });
    let raft = RaftInbox { reads: events.clone(), events, read_index, direct: None, gate: Arc::default() };
    port.0.node().shared.channels.count_all_as_delivered(1);
    port.0.start_executor(raft, values, false)
}
