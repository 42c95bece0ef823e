//! `apexkv check` for an archive: reads every file, and names what each damaged or missing one costs.

use super::archive::{ArchivedSeries, ChangeFile, describe};
use super::backup_reader::ProgressFn;
use super::output::{EarlyExit, OutputFormat, ToolOutput, terminal_bar};
use super::source::verify_base;
use crate::error::Error;
use apexkv_client::text::escape;
use serde_json::json;
use std::ops::{ControlFlow, RangeInclusive};

struct SeriesReport {
    restorable: Vec<RangeInclusive<u64>>,
    damage: Vec<String>,
}

fn check(series: &ArchivedSeries, progress: ProgressFn<'_>) -> SeriesReport {
    let mut damage = Vec::from_iter(series.open_damage.clone());
    for range in series.restorable().iter().filter(|range| *range.end() < series.newest()) {
        damage.push(series.gap_after(*range.end()));
    }
    let mut intact = series.names.clone();
    intact.changes.clear();
    let all_bytes = series.changes.iter().map(ChangeFile::bytes).sum();
    let mut read_bytes = 0;
    for file in &series.changes {
        let mut last = file.entries.start() - 1;
        let read = series.each_frame(file, |frame, _| {
            last = frame.last;
            Ok(ControlFlow::Continue(()))
        });
        damage.extend(read.err().map(|error| error.to_string()));
        intact.changes.push(*file.entries.start()..=last);
        read_bytes += file.bytes();
        progress(read_bytes, all_bytes);
    }
    let verified = series.names.bases.iter().map(|&base| (base, verify_base(series, base, progress)));
    let failures: Vec<(u64, Error)> = verified.filter_map(|(base, result)| Some((base, result.err()?))).collect();
    intact.bases.retain(|base| failures.iter().all(|(failed, _)| failed != base));
    let restorable = intact.restorable(None);
    for (base, error) in failures {
        let next = restorable.iter().find(|range| *range.end() >= base);
        let lost = Some(base..=next.map_or(series.newest(), |range| range.start() - 1)).filter(|lost| !lost.is_empty());
        damage.push(format!("{error}; that costs {}", describe(lost.as_slice())));
    }
    if series.names.bases.is_empty() {
        damage.push(format!("{} has no complete base; that costs all revisions", series.names.path.display()));
    }
    SeriesReport { restorable, damage }
}

pub(super) fn run(all: &[ArchivedSeries], format: OutputFormat, output: &mut ToolOutput) -> Result<(), EarlyExit> {
    let mut is_ok = true;
    for series in all {
        let (bar, progress) = terminal_bar();
        let SeriesReport { restorable, damage } = check(series, &progress);
        bar.finish_and_clear();
        is_ok &= damage.is_empty();
        if format == OutputFormat::Json {
            output.object(json!({
                "ok": damage.is_empty(),
                "cluster_id": format!("{:032x}", series.cluster),
                "restorable": Vec::from_iter(restorable.iter().map(|range| json!({"first": range.start(), "last": range.end()}))),
                "damage": Vec::from_iter(damage.iter().map(|text| json!({"text": text}))),
            }))?;
            continue;
        }
        output.line(&format!("cluster   {:032x}", series.cluster))?;
        output.line(&format!(
            "files     {} of bases, {} of changes",
            series.names.bases.len(),
            series.changes.len()
        ))?;
        output.line(&format!("restores  {}", describe(&restorable)))?;
        // A first base that has failed leaves the same, so it is no damage.
        if let Some((file, base)) = series.changes.first().zip(series.names.bases.first())
            && file.entries.end() < base
        {
            let entries = *file.entries.start()..=base - 1;
            let lost = describe(&[entries]);
            output.line(&format!("note      the base before the first changes is missing; that costs {lost}"))?;
        }
        for text in &damage {
            output.line(&format!("DAMAGE    {}", escape(text.as_bytes())))?;
        }
        if damage.is_empty() {
            output.line("OK        a restore would work")?;
        }
    }
    if !is_ok {
        return Err(
            Error::Directory("the archive has damaged or missing files; take them from a copy".to_owned()).into()
        );
    }
    Ok(())
}
