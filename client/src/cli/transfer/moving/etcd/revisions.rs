//! Raises the target's revision above the source's. Otherwise fencing tokens would fall, and a watch that resumes at the
//! target would stay silent.
//!
//! If the gap would take over ten minutes, the tool copies nothing, and prints how a restore closes the gap. That is
//! always so on the way back from a cluster that was restored from a backup.

use super::link::Link;
use super::writer::Writer;
use crate::cli::transfer::stop::Stop;
use std::time::{Duration, Instant};

/// A restore closes a gap that would take longer.
const TIME_MAX: Duration = Duration::from_secs(600);
/// After this time, the rate so far predicts the rest.
const SAMPLE_TIME: Duration = Duration::from_secs(10);
/// Revisions per second that neither server exceeds by much.
const CLUSTER_RATE: i64 = 500_000;
const ETCD_RATE: i64 = 20_000;
/// So many revisions are used up in one step.
const CLUSTER_STEP: i64 = 8_000;
const ETCD_STEP: i64 = 1_024;
/// The revision of a fenced ApexKV still rises with its clock records, while clients read there.
const LEAD_OVER_APEXKV: i64 = 1_000;

pub(super) fn side_effects(target: &Link) -> String {
    format!(
        "The move raises the revision of {} above the source's, and compacts its history. Watches there may have to list \
         again, also those of keys outside this move.",
        target.side
    )
}

fn too_wide(target: &Link, gap: i64) -> String {
    let recipe = if target.is_apexkv {
        "run `apexkv-client backup FILE`, stop the nodes, and restore each into an empty directory with \
         `apexkv restore FILE --now TIME`"
            .to_owned()
    } else {
        format!(
            "run `etcdctl snapshot save FILE`, stop the members, and restore each with `etcdutl snapshot restore FILE \
             --bump-revision {gap} --mark-compacted`"
        )
    };
    format!(
        "{} is {gap} revisions behind the source, and writes would need over ten minutes to catch up. To raise its revision at once, {recipe}",
        target.side
    )
}

/// Returns the remedy if the gap is too wide for any machine.
pub(super) fn obstacle(source: &mut Link, target: &mut Link) -> Result<Option<String>, Stop> {
    let gap = source.revision()? - target.revision()?;
    let rate = if target.side.is_cluster() { CLUSTER_RATE } else { ETCD_RATE };
    Ok((gap / rate > TIME_MAX.as_secs() as i64).then(|| too_wide(target, gap)))
}

/// The way of the target's revision to a goal.
pub(super) struct Ascent {
    began: Instant,
    start: i64,
    reached: i64,
    goal: i64,
}

impl Ascent {
    /// A client that has seen `revision` of the source resumes its watch from the next, which must be compacted too.
    pub(super) fn above(revision: i64, source: &Link, target: &mut Link) -> Result<Ascent, Stop> {
        let start = target.revision()?;
        let lead = if source.is_apexkv { LEAD_OVER_APEXKV } else { 2 };
        Ok(Ascent { began: Instant::now(), start, reached: start, goal: revision.saturating_add(lead) })
    }

    pub(super) fn left(&self) -> u64 {
        u64::try_from(self.goal - self.reached).unwrap_or(0)
    }

    /// Returns the number of revisions that it has used up.
    pub(super) fn step(&mut self, writer: &mut Writer) -> Result<usize, Stop> {
        let gap = self.goal - self.reached;
        let rate = (self.reached - self.start) as f64 / self.began.elapsed().as_secs_f64();
        if self.began.elapsed() > SAMPLE_TIME && gap as f64 > rate * TIME_MAX.as_secs_f64() {
            return Err(Stop::failed(too_wide(&writer.link, gap)));
        }
        let count = gap.min(if writer.link.side.is_cluster() { CLUSTER_STEP } else { ETCD_STEP }) as usize;
        writer.skip_revisions(count)?;
        self.reached = writer.link.revision()?;
        Ok(count)
    }
}
