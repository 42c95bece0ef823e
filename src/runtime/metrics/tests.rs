use super::*;

#[test]
fn the_visitor_sees_every_metric_with_its_names() {
    let metrics = Metrics::default();
    metrics.count_request(Command::Cas);
    metrics.connections_open.raise();
    let mut seen = Vec::new();
    metrics.each(&mut |figure| seen.push((figure.name, figure.metric, figure.value)));
    assert!(seen.contains(&("requests_cas", Some("requests_total{command=\"cas\"}"), MetricValue::Total(1))));
    assert!(seen.contains(&("connections_open", Some("client_connections"), MetricValue::Level(1))));
    assert!(seen.contains(&("client_batches", None, MetricValue::Total(0))));
}

#[test]
fn a_time_falls_into_the_first_bucket_that_is_not_below_it() {
    let bound = |nanoseconds| {
        let histogram = Histogram::default();
        histogram.observe(Duration::from_nanos(nanoseconds));
        histogram.get().cumulative().find(|(_, count)| *count > 0).expect("it was counted").0
    };
    let cases = [(0, 1e-6), (1_000, 1e-6), (1_001, 2e-6), (2_000, 2e-6), (2_001, 4e-6), (1_000_000, 1.024e-3)];
    for (nanoseconds, expected) in cases.into_iter().chain([(8_388_608_000, 8.388608), (8_388_608_001, f64::INFINITY)])
    {
        assert_eq!(bound(nanoseconds), expected, "{nanoseconds}");
    }
}

#[test]
fn a_quantile_is_estimated_within_its_bucket() {
    let histogram = Histogram::default();
    assert_eq!(histogram.get().quantile(0.5), None);
    histogram.observe_many(Duration::from_micros(3), 100);
    let before = histogram.get();
    histogram.observe_many(Duration::from_micros(100), 98);
    histogram.observe_many(Duration::from_secs(20), 2);
    let recent = histogram.get().since(before);
    let times = [0.5, 0.98, 0.99].map(|part| recent.quantile(part).expect("there were some").as_micros());
    assert_eq!(times, [96, 128, 8_388_608]);
    assert_eq!(histogram.get().since(histogram.get()), HistogramSnapshot::default());
}

#[test]
fn a_histogram_loses_nothing_under_eight_threads() {
    let histogram = Histogram::default();
    std::thread::scope(|threads| {
        for thread in 0..8 {
            let histogram = &histogram;
            threads.spawn(move || {
                for number in 0..10_000 {
                    histogram.observe(Duration::from_micros(number * thread));
                }
            });
        }
    });
    let counts = histogram.get();
    assert_eq!((counts.count(), counts.nanoseconds), (80_000, 28 * 9_999 * 10_000 / 2 * 1000));
    assert_eq!(counts.cumulative().last(), Some((f64::INFINITY, 80_000)));
}
