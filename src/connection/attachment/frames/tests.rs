//! The frames that released proxies and nodes exchange.

use super::*;
use crate::runtime::fixture::assert_released_frames;

fn payload_of(frame: &[u8], expected: FrameKind) -> &[u8] {
    let (kind, payload) = read_frame(frame).expect("a valid header").expect("a whole frame");
    assert_eq!(kind, expected);
    payload
}

#[test]
fn this_release_sends_and_understands_the_opening_and_the_frame_kinds_of_0_5_0() {
    use FrameKind::*;
    let kinds = [
        StatusRequest,
        Report,
        Greeting,
        Welcome,
        Preamble,
        Batch,
        Confirmation,
        HangUp,
        Output,
        Checkpoint,
        Quit,
        End,
    ];
    let mut frames = vec![OPENING.to_vec()];
    for kind in kinds {
        let mut frame = Vec::new();
        kind.put(b"abc", &mut frame);
        assert_eq!(payload_of(&frame, kind), b"abc");
        frames.push(frame);
    }
    assert_released_frames("0.5.0/proxy_frames", &frames);
}

#[test]
fn this_release_sends_and_understands_the_reports_of_0_5_0() {
    let mut frames = Vec::new();
    for service in [Service::None, Service::Attachments, Service::Plain] {
        let members = vec![(NodeId(8), "a:1".to_owned()), (NodeId(9), String::new())];
        let report = Report { cluster: 3, node: NodeId(4), process: 5, term: 6, applied: 7, service, members };
        let mut frame = Vec::new();
        report.put(&mut frame);
        assert_eq!(Report::read(payload_of(&frame, FrameKind::Report)).expect("a valid report"), report);
        frames.push(frame);
    }
    assert_released_frames("0.5.0/proxy_reports", &frames);
}

#[test]
fn this_release_sends_and_understands_the_greetings_of_0_5_0() {
    let mut frames = Vec::new();
    for floor in [None, Some(6)] {
        let greeting = Greeting {
            cluster: 2,
            term: 9,
            secret: 3,
            attachment: 4,
            last_term: 5,
            floor,
            resent_bytes: 7,
            preamble_bytes: 8,
            proxy: "name".to_owned(),
            cursor: b"cursor".to_vec(),
        };
        let mut frame = Vec::new();
        greeting.put(&mut frame);
        // A greeting has a secret, and so no `Debug`.
        let decoded = Greeting::read(payload_of(&frame, FrameKind::Greeting)).expect("a valid greeting");
        let mut encoded_again = Vec::new();
        decoded.put(&mut encoded_again);
        assert_eq!(encoded_again, frame);
        frames.push(frame);
    }
    assert_released_frames("0.5.0/proxy_greetings", &frames);
}

#[test]
fn this_release_sends_and_understands_the_checkpoints_of_0_5_0() {
    let demands = [Demand::Nothing, Demand::Confirmation, Demand::Batch, Demand::SmallBatch];
    let mut frames = Vec::new();
    for (flag, demand) in demands.into_iter().enumerate() {
        let [is_settled, has_advanced, awaits_pushes, replaces_preamble] = [0, 1, 2, 3].map(|other| other == flag);
        let checkpoint = Checkpoint {
            consumed: 4,
            floor: 5,
            demand,
            is_settled,
            has_advanced,
            awaits_pushes,
            replaces_preamble,
            cursor: b"cursor",
        };
        let mut frame = Vec::new();
        checkpoint.put(&mut frame);
        let decoded = Checkpoint::read(payload_of(&frame, FrameKind::Checkpoint)).expect("a valid checkpoint");
        assert_eq!(decoded, checkpoint);
        frames.push(frame);
    }
    assert_released_frames("0.5.0/proxy_checkpoints", &frames);
}
