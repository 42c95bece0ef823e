use super::*;
use crate::runtime::metrics::Metrics;
use std::time::Duration;

#[test]
fn samples_of_a_family_are_contiguous_and_buckets_are_cumulative() {
    let metrics = Metrics::default();
    metrics.write_duration.observe(Duration::from_micros(3));
    metrics.write_duration.observe(Duration::from_secs(20));
    let mut text = MetricsText::default();
    text.gauge(&format!("up{{peer=\"{}\"}}", label("a\\b\"c\n")), " Whether it is up.", 1.0);
    metrics.each(&mut |figure| text.metric(&figure));
    text.gauge("up{peer=\"d\"}", "", 0.5);
    let text = text.finish();
    let up = "# HELP apexkv_up Whether it is up.\n# TYPE apexkv_up gauge\napexkv_up{peer=\"a\\\\b\\\"c\\n\"} 1\n\
              apexkv_up{peer=\"d\"} 0.5\n";
    assert!(text.starts_with(up), "{text}");
    for line in [
        "bucket{kind=\"write\",le=\"0.000002\"} 0",
        "bucket{kind=\"write\",le=\"0.000004\"} 1",
        "sum{kind=\"write\"} 20.000003",
    ] {
        assert!(text.contains(&format!("\napexkv_request_duration_seconds_{line}\n")), "{line}: {text}");
    }
    for line in
        ["bucket{kind=\"write\",le=\"8.388608\"} 1", "bucket{kind=\"write\",le=\"+Inf\"} 2", "count{kind=\"write\"} 2"]
    {
        assert!(text.contains(&format!("\napexkv_request_duration_seconds_{line}\n")), "{line}: {text}");
    }
}
