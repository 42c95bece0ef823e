//! The program behind `make fuzz`: libFuzzer with all targets, of which `APEXKV_FUZZ_TARGET` names one.
#![no_main]

#[allow(dead_code, reason = "only its parsers are called")]
#[path = "../../client/src/cli/mod.rs"]
mod cli;
#[allow(dead_code, reason = "the tests use the rest")]
mod targets;

use std::sync::LazyLock;

static TARGET: LazyLock<String> =
    LazyLock::new(|| apexkv_kit::setting("APEXKV_FUZZ_TARGET").expect("APEXKV_FUZZ_TARGET is set; run `make fuzz`"));

fn run(target: &str, input: &[u8]) {
    if let Some((_, run)) = targets::TARGETS.iter().find(|(name, _)| *name == target) {
        run(input);
    } else if let Some((_, run)) = cli::transfer::fuzzing::TARGETS.iter().find(|(name, _)| *name == target) {
        run(input);
    } else if target == "client_responses" {
        apexkv_client::fuzzing::responses(input);
    } else {
        apexkv::fuzz(target, input, |limit, work| targets::memory::bounded(limit, work));
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| run(&TARGET, input));
