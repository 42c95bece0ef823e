use super::super::tests::example;
use super::*;

fn attribute(element: &str, name: &str) -> f64 {
    let start = element.find(&format!(" {name}=\"")).unwrap_or_else(|| panic!("{name} in {element}")) + name.len() + 3;
    let value = element[start..].split('"').next().expect("a closing quote");
    value.parse().unwrap_or_else(|_| panic!("a number in {element}"))
}

fn of_class<'a>(svg: &'a str, class: &str) -> Vec<&'a str> {
    svg.lines().filter(|line| line.contains(&format!("class=\"{class}"))).collect()
}

#[test]
fn bars_lanes_and_shades_match_their_times() {
    let svg = draw(&example(), 960.0, "wide");
    let second = (960.0 - LEFT - RIGHT) / 10.0;
    let outage = of_class(&svg, "outage")[0];
    assert!((attribute(outage, "x") - (LEFT + 2.0 * second)).abs() < 0.1, "{outage}");
    assert!((attribute(outage, "width") - second).abs() < 0.1, "{outage}");
    assert_eq!((of_class(&svg, "fault").len(), of_class(&svg, "shade").len()), (2, 2));
    assert_eq!((of_class(&svg, "node n0").len(), of_class(&svg, "node n1").len()), (1, 1));
    let bars = of_class(&svg, "bar");
    assert_eq!(bars.len(), 100, "one for each slice");
    assert_eq!(attribute(bars[25], "height"), 0.0, "{}", bars[25]);
    assert_eq!(attribute(bars[50], "height"), BARS, "{}", bars[50]);
}

#[test]
fn nothing_is_drawn_outside_the_plot() {
    for width in [380.0, 960.0] {
        let svg = draw(&example(), width, "x");
        let rectangles: Vec<&str> = svg.lines().filter(|line| line.starts_with("<rect")).collect();
        assert!(rectangles.len() > 100);
        let height = ABOVE + BARS + 4.0 * LANE + BELOW;
        for line in rectangles {
            assert!(attribute(line, "x") >= LEFT && attribute(line, "x") + attribute(line, "width") <= width, "{line}");
            assert!(
                attribute(line, "y") >= ABOVE && attribute(line, "y") + attribute(line, "height") <= height,
                "{line}"
            );
        }
    }
}

#[test]
fn the_scale_ends_at_a_round_number() {
    let rounded: Vec<f64> = [0.3, 1.0, 3.0, 100.0, 101.0, 2_345.0, 8_001.0].into_iter().map(round_up).collect();
    assert_eq!(rounded, [2.0, 2.0, 4.0, 100.0, 200.0, 4_000.0, 10_000.0]);
}

#[test]
fn an_empty_run_has_an_empty_plot() {
    let empty = Timeline {
        length: Duration::from_millis(100),
        nodes: vec![],
        slices: vec![],
        leaders: vec![],
        faults: vec![],
        outages: vec![],
    };
    assert!(!draw(&empty, 960.0, "wide").contains("NaN"));
}
