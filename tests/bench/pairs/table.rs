//! Measures in alternating pairs, and prints the table of the subcommands.

use std::io::Result;

/// Returns the minimum, median and maximum.
pub(crate) fn spread(values: impl Iterator<Item = f64>) -> [f64; 3] {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let last = values.len() - 1;
    [values[0], values[last / 2].midpoint(values[last.div_ceil(2)]), values[last]]
}

/// A condition on the median ratio of a row, or on its first side.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    RatioAtLeast(f64),
    Below(f64),
    /// Also at most the second side.
    BelowAndAtMostBase(f64),
    None,
}

/// Measures both sides `rounds` times, and alternates which goes first.
pub(crate) fn pairs<T>(rounds: u16, mut measure: impl FnMut(usize) -> Result<T>) -> Result<Vec<[T; 2]>> {
    let pair = |round: u16| {
        let first = usize::from(round % 2);
        let mut pair = [measure(first)?, measure(1 - first)?];
        pair.rotate_left(first);
        Ok(pair)
    };
    (0..rounds).map(pair).collect()
}

pub(crate) fn print_heading() {
    println!("| {:<48} |    ApexKV |      base |  ratio |       range |         target |", "ApexKV : base");
    println!("|---|---:|---:|---:|---:|---:|");
}

pub(crate) fn print(name: &str, target: Target, pairs: &[[f64; 2]]) {
    let [ours, base] = [0, 1].map(|side| spread(pairs.iter().map(|pair| pair[side]))[1]);
    let [low, ratio, high] = spread(pairs.iter().map(|[ours, base]| ours / base));
    let (target, is_met) = match target {
        Target::RatioAtLeast(least) => (format!("ratio >= {least}"), ratio >= least),
        Target::Below(limit) => (format!("< {limit}"), ours < limit),
        Target::BelowAndAtMostBase(limit) => (format!("< {limit}, <= base"), ours < limit && ours <= base),
        Target::None => (String::new(), true),
    };
    // A latency is 0 if the event overtakes the reply.
    let has_ratio = pairs.iter().all(|[_, base]| *base > 0.0);
    let (ratio, range) = if has_ratio { (format!("{ratio:.3}"), format!("{low:.2}-{high:.2}")) } else { Default::default() };
    let (digits, mark) = (if ours.max(base) < 100.0 { 3 } else { 0 }, if is_met { ' ' } else { '!' });
    println!("| {name:<48} | {ours:>9.digits$} | {base:>9.digits$} | {ratio:>6} | {range:>11} | {target:>13}{mark} |");
}
