//! A fence makes a whole server refuse writes, also after the tool has ended.

use super::scope::Scope;
use super::side::Route;
use crate::cli::transfer::progress::keys;
use crate::cli::transfer::stop::Stop;
use std::collections::BTreeMap;

/// The address of each replica, and whether it is fenced or why not.
pub(super) type ReplicaFences = BTreeMap<String, Result<(), String>>;

/// Each fence has a connection of its own, and all its methods are safe to repeat.
pub(super) trait Fence: Send {
    /// Returns why the server cannot be fenced, as far as reading tells.
    fn obstacle(&mut self) -> Result<Option<String>, Stop>;

    /// Like [`Fence::obstacle`], but may also try commands that change nothing.
    fn probe(&mut self) -> Result<Option<String>, Stop> {
        self.obstacle()
    }

    /// Returns the command that raises the fence, and each of its effects.
    fn describe(&mut self) -> Result<(String, &'static [&'static str]), Stop>;

    fn count_keys_outside(&mut self, scope: &Scope) -> Result<u64, Stop>;

    /// A server that does not show this user its settings counts as not fenced.
    fn is_raised(&mut self) -> Result<bool, Stop>;

    fn raise(&mut self) -> Result<(), Stop>;

    /// Whether the server refuses to delete an absent key.
    fn holds(&mut self) -> Result<bool, Stop>;

    /// Lifts the fence, also on the replicas. Returns whether it was raised anywhere.
    fn lift(&mut self) -> Result<bool, Stop>;

    /// Fences the replicas that would not inherit the fence. They refuse nothing unless they are promoted.
    fn raise_on_replicas(&mut self) -> Result<ReplicaFences, Stop> {
        Ok(ReplicaFences::new())
    }

    /// Returns the replicas that are known to have a fence of their own.
    fn fenced_replicas(&mut self) -> Result<Vec<String>, Stop> {
        Ok(Vec::new())
    }

    /// Lifts the fences that the replicas of an unfenced server may have. Returns whether there was one.
    fn lift_on_replicas(&mut self) -> Result<bool, Stop> {
        Ok(false)
    }
}

pub(super) fn impossible(obstacle: &str) -> String {
    format!(
        "the source cannot be fenced: {obstacle}. Cut over with --no-fence, and stop all writers before you create the file"
    )
}

/// Says what the fence will do to the source, and how to undo that.
pub(super) fn announcement(fence: &mut dyn Fence, route: &Route) -> Result<String, Stop> {
    let source = &route.source;
    let (command, effects) = fence.describe()?;
    let mut text = format!("The cut-over fences {source} with {command}:\n");
    for effect in effects {
        text += &format!("  * {effect}\n");
    }
    let outside = fence.count_keys_outside(&route.scope)?;
    text += &format!("  * The fence stops the whole server, which has {} outside this move.\n", keys(outside));
    Ok(text + &format!("  * The fence stays until a move back, or {}.", source.unfence_command()))
}
