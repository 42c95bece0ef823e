use super::*;
use crate::service::replies::format::{Encoded, ReplyFormat};
use crate::service::replies::reply::Reply;
use crate::service::replies::slots::ReplySlot;
use apexkv_client::protocol::Status;
use std::net::{TcpListener, TcpStream};

/// Whether an attachment at a deposed leader sends a checkpoint that it has encoded before a reply with this status.
fn sends_checkpoint(status: Status) -> bool {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let _proxy = TcpStream::connect(listener.local_addr().expect("bound")).expect("connect");
    let socket = ClientSocket::new(listener.accept().expect("accept").0).expect("options");
    let transport = Transport::new(socket, Arc::default(), Arc::default());
    let node = NodeContext::without_log(Arc::default(), 1 << 30);
    let framing = transport.framing.get_or_init(|| Arc::new(Framing::new(node, 1)));
    assert!(!framing.is_current());

    let mut reply = Encoded::default();
    reply.push(ReplyFormat::new(|_, tag, _| Status::from_byte(tag as u8), status as u64), &Reply::Nil);
    let mut slots = ReplySlots::default();
    slots.push([ReplySlot::Ready(Box::new(reply))]);
    slots.advance();
    let is_sent = transport.add_checkpoint(b"checkpoint", &slots);
    assert_eq!(framing.buffered() > 0, is_sent);
    is_sent
}

#[test]
fn a_checkpoint_that_was_encoded_ahead_releases_only_a_final_reply() {
    assert_eq!([Status::Ok, Status::NotFound].map(sends_checkpoint), [true; 2]);
    assert_eq!([Status::NotLeader, Status::Unknown, Status::Busy].map(sends_checkpoint), [false; 3]);
}
