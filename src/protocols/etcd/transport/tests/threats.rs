//! Each known attack on an HTTP/2 server, and its bound.

use super::client::WINDOW;
use super::*;
use crate::service::budgets::input_budget::FREE_BYTES;
use crate::service::limits::*;
use crate::service::users::Users;
use crate::service::users::caller::Caller;
use crate::storage::fixture;
use apexkv_client::user::Hash;
use std::net::Ipv4Addr;

const INTERNAL_ERROR: u32 = 2;
const ENHANCE_YOUR_CALM: u32 = 11;

#[test]
fn a_client_cannot_open_more_streams_than_the_limit() {
    let mut client = Http2Client::new();
    let last = (0..ETCD_CALLS_MAX).map(|_| client.unary(PUT, b"")).max().expect("some");
    client.unary(PUT, b"");
    client.listen();
    assert_eq!(
        (client.requests().len(), client.goaway.map(|(last, _)| last), client.is_closed()),
        (ETCD_CALLS_MAX, Some(last), true)
    );
}

#[test]
fn a_reset_call_counts_until_its_work_has_ended() {
    let mut client = Http2Client::new();
    for number in 0..ETCD_CALLS_MAX {
        let id = client.unary(PUT, b"");
        client.call(number).is_working = true;
        client.send(&reset(id));
    }
    let refused = client.unary(PUT, b"");
    client.assert_status(refused, &Status::TOO_MANY_REQUESTS);
    client.call(5).is_working = false;
    client.wake();
    let admitted = client.unary(PUT, b"");
    assert_eq!((client.code(admitted), client.requests().len()), (None, ETCD_CALLS_MAX + 1));
}

/// The client resends the calls above the GOAWAY, so none of them may reach the service.
#[test]
fn rapid_resets_end_the_connection_with_a_goaway_above_all_submitted_calls() {
    let mut client = Http2Client::echoed();
    let mut resets = 0;
    while client.goaway.is_none() {
        let mut bytes = Vec::new();
        for _ in 0..50 {
            let id = client.id();
            bytes.extend(unary(id, PUT, b"reset"));
            bytes.extend(reset(id));
        }
        let id = client.id();
        bytes.extend(unary(id, PUT, id.to_string().as_bytes()));
        client.send(&bytes);
        client.listen();
        resets += 50;
        assert!(resets < 50 * HTTP2_RESETS_BURST, "resets are not limited");
    }
    let (last, _) = client.goaway.expect("the loop has ended");
    let submitted =
        |(_, request): &(Method, Vec<u8>)| String::from_utf8_lossy(request).parse::<u32>().is_ok_and(|id| id <= last);
    assert!(resets > HTTP2_RESETS_BURST && client.is_closed(), "after {resets} resets");
    assert!(client.requests().iter().all(submitted), "a call that was reset or is above stream {last} was submitted");
}

#[test]
fn a_flood_of_continuations_ends_the_connection() {
    for (count, is_closed) in [(HTTP2_CONTINUATIONS_MAX, false), (HTTP2_CONTINUATIONS_MAX + 1, true)] {
        let mut client = Http2Client::new();
        let empty = frame(CONTINUATION, 0, 1, &[]).repeat(count - 1);
        client.send(
            &[frame(HEADERS, 0, 1, &header_block(PUT, &[])), empty, frame(CONTINUATION, END_HEADERS, 1, &[])].concat(),
        );
        assert_eq!((client.is_closed(), client.script().calls.len()), (is_closed, usize::from(!is_closed)));
    }
}

#[test]
fn headers_are_limited_by_their_decoded_size() {
    const NEWEST_ENTRY: u8 = 0x80 | 62;
    let mut client = Http2Client::new();
    for (id, repeats, code) in [(1, 3, None), (3, 4, Some(3)), (5, 10_000, Some(3))] {
        let bomb =
            [header_block(PUT, &[]), literal("x", &"y".repeat(4_000), true), vec![NEWEST_ENTRY; repeats]].concat();
        client.send(&frame(HEADERS, END_HEADERS, id, &bomb));
        assert_eq!(client.code(id), code, "{repeats} repeats");
    }
    assert_eq!((client.script().calls.len(), client.is_closed()), (1, false));
}

#[test]
fn a_settings_frame_with_too_many_entries_ends_the_connection() {
    for (entries, code) in [(HTTP2_SETTINGS_MAX, None), (HTTP2_SETTINGS_MAX + 1, Some(ENHANCE_YOUR_CALM))] {
        let mut client = Http2Client::new();
        client.send(&frame(SETTINGS, 0, 0, &[0, 0x77, 0, 0, 0, 1].repeat(entries)));
        client.listen();
        assert_eq!(client.goaway.map(|(_, code)| code), code);
    }
}

#[test]
fn pings_and_settings_of_a_client_that_does_not_read_end_the_connection() {
    for flood in [frame(PING, 0, 0, b"12345678"), frame(SETTINGS, 0, 0, &[])] {
        let mut client = Http2Client::new();
        let mut sent = 0;
        while !client.is_closed() {
            client.send(&flood.repeat(100));
            sent += 100;
            assert!(
                sent < 10_000 && client.unread.len() < 70_000,
                "{sent} frames have caused {} bytes",
                client.unread.len()
            );
        }
    }
}

#[test]
fn a_flood_of_useless_frames_ends_the_connection() {
    for flood in [frame(DATA, 0, 1, &[]), frame(PRIORITY, 0, 1, &[0; 5]), frame(0x77, 0, 0, &[])] {
        let mut client = Http2Client::new();
        client.open(WATCH, &[]);
        client.send(&flood.repeat(5_000));
        client.listen();
        assert_eq!((client.goaway, client.is_closed()), (Some((1, ENHANCE_YOUR_CALM)), true));
    }
}

#[test]
fn a_client_that_ignores_its_window_loses_the_connection() {
    let mut client = Http2Client::new();
    let id = client.open(WATCH, &[]);
    client.call(0).is_full = true;
    client.send(&frame(DATA, 0, id, &prefixed(&[0; 9_995])).repeat(7));
    assert!(client.is_closed());
}

#[test]
fn an_announced_length_reserves_nothing() {
    let memory = plenty();
    let mut client = Http2Client::with(&memory, Arc::default());
    let id = client.open(PUT, &[]);
    client.upload(id, b"\0\x01\0\0\0 and nothing more");
    assert!(client.code(id).is_none() && is_released(&memory));
}

#[test]
fn large_messages_take_turns_when_memory_is_short_and_small_ones_pass() {
    // The input share has 1 MiB.
    let memory = ClientMemory::new(4 << 20);
    let message = prefixed(&[7; 600_000]);
    let mut clients = [(); 2].map(|()| Http2Client::with(&memory, Arc::default()));
    let streams = [0, 1, 0, 1].map(|client: usize| (client, clients[client].open(PUT, &[])));
    for (turn, (client, id)) in streams.into_iter().enumerate() {
        let has_window = clients[client].upload(id, &message[..300_000]);
        assert!(has_window == (turn == 0) && (has_window || clients[client].uploaded(id) <= FREE_BYTES + WINDOW));
    }
    clients[1].unary(PUT, b"small");
    assert_eq!(clients[1].call(2).requests.len(), 1);
    for _ in streams {
        for client in &mut clients {
            client.pass(10 * INSTANT);
        }
        let mut complete = Vec::new();
        for (client, id) in streams {
            let is_uploaded = clients[client].upload(id, &message);
            if is_uploaded && clients[client].code(id).is_none() {
                complete.push((client, id));
            }
        }
        let [(client, id)] = &complete[..] else { panic!("one message has the memory") };
        assert!(clients[*client].call(*id as usize / 2).requests == [&message[5..]] && !is_released(&memory));
        clients[*client].call(*id as usize / 2).reply("done");
        clients[*client].wake();
    }
    assert!(is_released(&memory));
}

/// A watch stream keeps a request for as long as its client does not read.
#[test]
fn the_request_of_a_stream_stays_charged_until_the_call_has_dealt_with_it() {
    for (streams, bytes) in [(1, 600_000), (4, 30_000)] {
        let memory = plenty();
        let mut client = Http2Client::with(&memory, Arc::default());
        client.script().fills = true;
        for _ in 0..streams {
            let id = client.open(WATCH, &[]);
            assert!(client.upload(id, &prefixed(&vec![7; bytes])));
        }
        assert!(client.requests().len() == streams && !is_released(&memory), "{streams} of {bytes} bytes");
        for number in 0..streams {
            client.call(number).is_full = false;
        }
        client.wake();
        assert!(is_released(&memory));
    }
}

#[test]
fn one_connection_cannot_reserve_the_whole_input_share() {
    let mut client = Http2Client::new();
    let start = prefixed(&vec![0; 12 << 20])[..200_000].to_vec();
    let have_window = [(); 3].map(|()| client.open(PUT, &[])).map(|id| client.upload(id, &start));
    assert_eq!(have_window, [true, true, false]);
}

#[test]
fn a_message_that_is_too_slow_or_gets_no_memory_ends_in_time() {
    let memory = ClientMemory::new(4 << 20);
    let message = prefixed(&[7; 600_000]);
    let frame_time = Limits::default().frame_time;
    let mut client = Http2Client::with(&memory, Arc::default());
    let [large, waiting, trickling, silent] = [PUT, PUT, WATCH, PUT].map(|path| client.open(path, &[]));
    assert!(client.upload(large, &message[..500_000]));
    assert!(!client.upload(waiting, &message));
    for bytes in 1..=10 {
        client.upload(trickling, &message[..bytes]);
        assert_eq!([large, waiting, trickling, silent].map(|id| client.code(id)), [None; 4]);
        client.pass(frame_time / 10);
    }
    client.pass(Duration::from_secs(1));
    assert_eq!([large, waiting, trickling, silent].map(|id| client.code(id)), [None, Some(8), Some(4), Some(4)]);
    client.pass(Duration::from_secs(1));
    assert!(client.code(large) == Some(4) && client.requests().is_empty() && is_released(&memory));
}

#[test]
fn calls_beyond_the_session_share_are_refused() {
    // The session share has 256 KiB.
    let memory = ClientMemory::new(1 << 20);
    let mut client = Http2Client::with(&memory, Arc::default());
    let last = (0..100).map(|_| client.unary(PUT, &[0; 10_000])).max().expect("some");
    client.assert_status(last, &Status::TOO_MANY_REQUESTS);
    assert!((20..30).contains(&client.requests().len()), "{} calls were submitted", client.requests().len());
    drop(client);
    assert!(is_released(&memory));
}

#[test]
fn a_closed_window_resets_its_stream_unless_the_client_takes_something() {
    let memory = plenty();
    let stall_time = Limits::default().stall_time;
    let mut client = Http2Client::with(&memory, Arc::default());
    let closed = client.unary(PUT, b"");
    let slow = client.unary(PUT, b"");
    client.call(0).reply(vec![0; 1 << 20]);
    client.call(1).reply(vec![0; 1 << 20]);
    client.wake();
    for _ in 0..4 {
        client.listen();
        client.pass(stall_time / 2);
        client.send(&window_update(slow, 1));
    }
    assert_eq!([closed, slow].map(|id| client.seen(id).reset), [Some(INTERNAL_ERROR), None]);
    assert!(memory.output.is_above(1024), "the unsent reply is charged");
    let mut others = memory.output.reservation();
    others.resize(memory.output.limit());
    client.pass(stall_time / 2);
    drop(others);
    assert!(
        client.seen(slow).reset == Some(INTERNAL_ERROR) && is_released(&memory),
        "a slow client gives way when memory is short"
    );
}

#[test]
fn a_slow_client_gives_way_to_a_reply_that_waits_for_memory() {
    let mut client = Http2Client::new();
    let stall_time = Limits::default().stall_time;
    let slow = client.unary(PUT, b"");
    client.call(0).reply(vec![0; 1 << 20]);
    client.wake();
    for (lacks_memory, reset) in [(true, None), (false, None), (false, None), (true, Some(INTERNAL_ERROR))] {
        client.script().lacks_memory = lacks_memory;
        client.listen();
        client.send(&window_update(slow, 1));
        client.pass(stall_time / 2);
        assert_eq!(client.seen(slow).reset, reset);
    }
}

#[test]
fn an_evicted_watcher_is_reset() {
    let mut client = Http2Client::new();
    let id = client.open(WATCH, &[]);
    client.call(0).reply(vec![0; 2 * WINDOW]);
    client.wake();
    client.call(0).is_evicted = true;
    client.wake();
    assert_eq!((client.seen(id).reset, client.call(0).is_dropped), (Some(INTERNAL_ERROR), true));
}

#[test]
fn an_unauthenticated_client_gets_no_memory_from_the_budget() {
    let memory = plenty();
    let users = Arc::new(Users::new(Some(Hash::of(b"secret")), false));
    users.attach(fixture::open().store);
    let mut client = Http2Client::with(&memory, Arc::new(Caller::new(users, (Ipv4Addr::LOCALHOST, 0).into())));
    for (metadata, status) in [(&[][..], Status::USER_EMPTY), (&[("token", "wrong")], Status::INVALID_TOKEN)] {
        let id = client.open(PUT, metadata);
        client.upload(id, &prefixed(&[0; 100_000]));
        client.assert_status(id, &status);
    }
    for _ in 0..HTTP2_UNAUTHENTICATED_STREAMS_MAX - 2 {
        client.open(WATCH, &[]);
        assert!(is_released(&memory) && !client.is_closed());
    }
    client.open(WATCH, &[]);
    client.listen();
    assert_eq!((client.goaway.map(|(_, code)| code), client.is_closed()), (Some(ENHANCE_YOUR_CALM), true));
}

#[test]
fn no_call_is_queued_behind_watches() {
    let mut client = Http2Client::echoed();
    for number in 0..ETCD_STREAMING_CALLS_MAX {
        if number == ETCD_CALLS_MAX {
            client.send(&frame(SETTINGS, END_STREAM, 0, &[]));
        }
        client.open(WATCH, &[]);
    }
    let excess = client.open(WATCH, &[]);
    let put = client.unary(PUT, b"");
    assert_eq!([client.code(excess), client.code(put)], [Some(Code::ResourceExhausted as u8), Some(0)]);
}
