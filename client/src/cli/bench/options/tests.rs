use super::*;
use clap::Parser;

#[derive(Parser)]
struct BenchOnly {
    #[command(flatten)]
    options: BenchOptions,
}

/// Parses flags.
pub(in super::super) fn options(flags: &[&str]) -> BenchOptions {
    BenchOnly::try_parse_from(["bench"].iter().chain(flags))
        .map(|alone| alone.options)
        .unwrap_or_else(|error| panic!("{error}"))
}

#[test]
fn keys_are_written_before_a_load_with_reads_or_on_request() {
    for (flags, expected) in [
        (&[][..], false),
        (&["--workload", "get"], true),
        (&["--workload", "mixed"], true),
        (&["--workload", "get", "--prefill", "no"], false),
        (&["--prefill", "yes"], true),
    ] {
        assert_eq!(options(flags).wants_prefill(), expected, "{flags:?}");
    }
}
