use super::super::tests::{example, seconds};
use super::*;

fn drawn(timeline: &Timeline) -> Vec<String> {
    draw(timeline).into_iter().map(|(_, line)| line).collect()
}

#[test]
fn the_example_is_drawn() {
    let expected = "\
Timeline  0 s           2 s          4 s           6 s          8 s       10 s
100       █████████████        ███████████████████████████████████████████████
answers   █████████████▇      ▇███████████████████████████████████████████████
a second  ██████████████      ████████████████████████████████████████████████
leader    11111111111111······222222222222222222222222222222222222222222222222
kill      ·············111111111111111········································
slow      ········································***************·············
outages   ·············!!!!!!!!···············································
nodes     1 :9001   2 :9002   3 :9003   * several";
    assert_eq!(drawn(&example()).join("\n"), expected);
}

#[test]
fn every_run_fits_on_80_columns() {
    for (length, nodes) in [(1, 1), (7, 3), (30, 9), (3_600, 40), (1_000_000, 3)] {
        let mut timeline = example();
        timeline.length = Duration::from_secs(length);
        timeline.nodes = (0..nodes).map(|node| format!("node-{node}.example.org:9001")).collect();
        timeline.slices = vec![100_000; 10];
        timeline.leaders = (0..nodes).map(|node| (seconds(node as f64, node as f64 + 1.0), node)).collect();
        for line in drawn(&timeline) {
            assert!(line.chars().count() <= 80, "{length} s, {nodes} nodes: {} columns: {line}", line.chars().count());
            assert!(!line.contains('\x1b'), "the caller adds colours: {line}");
        }
    }
}

#[test]
fn an_empty_run_is_drawn_empty() {
    let empty = Timeline {
        length: Duration::from_millis(100),
        nodes: vec!["a:1".to_owned()],
        slices: vec![],
        leaders: vec![],
        faults: vec![],
        outages: vec![],
    };
    let lines = drawn(&empty);
    assert_eq!(lines[1], "0");
    assert!(lines[4].ends_with(&NOTHING.to_string().repeat(COLUMNS)), "{}", lines[4]);
}

#[test]
fn a_short_event_is_visible() {
    let mut timeline = example();
    timeline.length = Duration::from_secs(100_000);
    timeline.outages = vec![seconds(50_000.0, 50_000.01)];
    let outages = drawn(&timeline).into_iter().find(|line| line.starts_with("outages")).expect("a line of its own");
    assert_eq!(outages.matches('!').count(), 1, "{outages}");
}

#[test]
fn ticks_are_round_and_few() {
    let texts = |seconds| ticks(Duration::from_secs(seconds), 7).into_iter().map(|(_, text)| text).collect::<Vec<_>>();
    assert_eq!(texts(30), ["0 s", "5 s", "10 s", "15 s", "20 s", "25 s", "30 s"]);
    assert_eq!(texts(300), ["0 min", "1 min", "2 min", "3 min", "4 min", "5 min"]);
    assert_eq!(texts(1), ["0 s", "1 s"]);
    assert!(texts(100_000_000).len() <= 200);
}
