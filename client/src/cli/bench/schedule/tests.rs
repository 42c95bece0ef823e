use super::*;

const SECOND: Duration = Duration::from_secs(1);

fn advance(schedule: &mut Schedule, requests: u32) {
    for _ in 0..requests {
        schedule.advance();
    }
}

#[test]
fn all_connections_together_keep_the_rate_evenly() {
    let start = Instant::now();
    let mut moments = Vec::new();
    for number in 0..3 {
        let mut schedule = Schedule::new(start, 100.0, 3, number);
        while schedule.due() < start + SECOND {
            moments.push(schedule.due() - start);
            schedule.advance();
        }
    }
    moments.sort();
    let expected: Vec<Duration> = (0..100).map(|number| Duration::from_millis(10 * number)).collect();
    assert_eq!(moments, expected);
}

#[test]
fn the_schedule_does_not_drift() {
    let start = Instant::now();
    let mut schedule = Schedule::new(start, 3.0, 1, 0);
    advance(&mut schedule, 3 * 86_400);
    assert_eq!(schedule.due() - start, Duration::from_secs(86_400));
}

#[test]
fn requests_due_in_the_window_and_not_sent_are_counted() {
    let start = Instant::now();
    let window = Window { begin: start + SECOND, end: start + 3 * SECOND };
    let mut schedule = Schedule::new(start, 100.0, 2, 1);
    assert_eq!(schedule.unsent(&window), 100);
    advance(&mut schedule, 75);
    assert_eq!(schedule.unsent(&window), 75);
    advance(&mut schedule, 75);
    assert_eq!(schedule.unsent(&window), 0);
    assert_eq!(Schedule::new(start, 0.1, 1, 0).unsent(&window), 0, "due before the window");
}
