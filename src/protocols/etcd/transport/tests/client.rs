//! An HTTP/2 client that records what it gets on each stream.

use super::*;
use crate::service::users::caller::Caller;
use std::collections::BTreeMap;
use std::ops::{Deref, DerefMut};

pub(super) const PUT: &str = "/etcdserverpb.KV/Put";
pub(super) const WATCH: &str = "/etcdserverpb.Watch/Watch";
/// The initial size of every window.
pub(super) const WINDOW: usize = 65_535;

pub(super) struct Http2Client {
    connection: MemoryConnection,
    decoder: hpack::Decoder,
    /// Stream 0 is the connection.
    streams: BTreeMap<u32, Seen>,
    next_stream: u32,
    /// The last stream and the error code of a GOAWAY.
    pub(super) goaway: Option<(u32, u32)>,
    pub(super) pongs: usize,
    /// The streams in the order in which they have ended.
    pub(super) ended: Vec<u32>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Seen {
    /// Headers and trailers.
    pub(super) fields: BTreeMap<String, String>,
    pub(super) body: Vec<u8>,
    pub(super) reset: Option<u32>,
    pub(super) has_ended: bool,
    granted: usize,
    uploaded: usize,
}

impl Deref for Http2Client {
    type Target = MemoryConnection;

    fn deref(&self) -> &MemoryConnection {
        &self.connection
    }
}

impl DerefMut for Http2Client {
    fn deref_mut(&mut self) -> &mut MemoryConnection {
        &mut self.connection
    }
}

impl Http2Client {
    pub(super) fn new() -> Http2Client {
        Http2Client::with(&plenty(), Arc::default())
    }

    pub(super) fn echoed() -> Http2Client {
        let client = Http2Client::new();
        client.script().echoes = true;
        client
    }

    pub(super) fn with(memory: &ClientMemory, caller: Arc<Caller>) -> Http2Client {
        Http2Client::over(MemoryConnection::new(memory, caller))
    }

    pub(super) fn over(mut connection: MemoryConnection) -> Http2Client {
        connection.send(&[opening(), window_update(0, 1 << 30)].concat());
        Http2Client {
            connection,
            decoder: hpack::Decoder::new(),
            streams: BTreeMap::new(),
            next_stream: 1,
            goaway: None,
            pongs: 0,
            ended: Vec::new(),
        }
    }

    /// Returns the id of the next stream.
    pub(super) fn id(&mut self) -> u32 {
        self.next_stream += 2;
        self.next_stream - 2
    }

    pub(super) fn open(&mut self, path: &str, more: &[(&str, &str)]) -> u32 {
        let id = self.id();
        self.send(&headers(id, path, more));
        id
    }

    pub(super) fn unary(&mut self, path: &str, message: &[u8]) -> u32 {
        let id = self.id();
        self.send(&unary(id, path, message));
        id
    }

    /// Sends the part of `body` that it has not sent yet, as far as the windows allow. Returns whether that was all.
    pub(super) fn upload(&mut self, id: u32, body: &[u8]) -> bool {
        loop {
            self.listen();
            let window =
                [0, id].map(|id| self.streams.get(&id).map_or(WINDOW, |seen| WINDOW + seen.granted - seen.uploaded));
            let rest = &body[self.streams.entry(id).or_default().uploaded..];
            let part = &rest[..rest.len().min(window[0]).min(window[1]).min(16 << 10)];
            if part.is_empty() {
                return rest.is_empty();
            }
            for id in [0, id] {
                self.streams.entry(id).or_default().uploaded += part.len();
            }
            self.send(&frame(DATA, 0, id, part));
        }
    }

    /// Reads all output.
    pub(super) fn listen(&mut self) {
        let bytes = self.read();
        let mut rest = &bytes[..];
        while let Some((kind, flags, id, payload)) = take_frame(&mut rest) {
            let seen = self.streams.entry(id).or_default();
            match kind {
                DATA => seen.body.extend_from_slice(payload),
                HEADERS => seen.fields.extend(self.decoder.decode(payload)),
                RST_STREAM => seen.reset = Some(number(payload)),
                WINDOW_UPDATE => seen.granted += number(payload) as usize,
                GOAWAY => self.goaway = Some((number(payload), number(&payload[4..]))),
                PING => self.pongs += 1,
                _ => assert_eq!(kind, SETTINGS),
            }
            if matches!(kind, DATA | HEADERS) && flags & END_STREAM != 0 {
                seen.has_ended = true;
                self.ended.push(id);
            }
        }
    }

    pub(super) fn seen(&mut self, id: u32) -> &Seen {
        self.listen();
        self.streams.entry(id).or_default()
    }

    pub(super) fn uploaded(&mut self, id: u32) -> usize {
        self.seen(id).uploaded
    }

    /// Returns the gRPC code and text, once the stream has ended.
    pub(super) fn status(&mut self, id: u32) -> Option<(u8, String)> {
        let seen = self.seen(id);
        if !seen.has_ended {
            return None;
        }
        assert_eq!([&seen.fields[":status"], &seen.fields["content-type"]], ["200", "application/grpc"]);
        Some((
            seen.fields["grpc-status"].parse().expect("a number"),
            seen.fields.get("grpc-message").cloned().unwrap_or_default(),
        ))
    }

    pub(super) fn code(&mut self, id: u32) -> Option<u8> {
        self.status(id).map(|(code, _)| code)
    }

    #[track_caller]
    pub(super) fn assert_status(&mut self, id: u32, expected: &Status) {
        assert_eq!(self.status(id), Some((expected.code as u8, expected.message.to_string())));
    }
}

#[allow(unsafe_code)]
mod hpack {
    use libnghttp2_sys::*;

    pub(super) struct Decoder(*mut nghttp2_hd_inflater);

    impl Decoder {
        pub(super) fn new() -> Decoder {
            let mut raw = std::ptr::null_mut();
            // SAFETY: `raw` is a valid place for the result.
            assert_eq!(unsafe { nghttp2_hd_inflate_new(&mut raw) }, 0);
            Decoder(raw)
        }

        pub(super) fn decode(&mut self, mut block: &[u8]) -> Vec<(String, String)> {
            let mut fields = Vec::new();
            // SAFETY: the decoder is valid, the block has this length, and each field is copied before the next call.
            unsafe {
                loop {
                    let mut field = std::mem::zeroed::<nghttp2_nv>();
                    let mut flags = 0;
                    let used = nghttp2_hd_inflate_hd3(self.0, &mut field, &mut flags, block.as_ptr(), block.len(), 1);
                    block = &block[usize::try_from(used).expect("valid HPACK")..];
                    let text = |start: *mut u8, length| {
                        String::from_utf8_lossy(std::slice::from_raw_parts(start, length)).into_owned()
                    };
                    if flags as u32 & NGHTTP2_HD_INFLATE_EMIT != 0 {
                        fields.push((text(field.name, field.namelen), text(field.value, field.valuelen)));
                    }
                    if flags as u32 & NGHTTP2_HD_INFLATE_FINAL != 0 {
                        nghttp2_hd_inflate_end_headers(self.0);
                        return fields;
                    }
                }
            }
        }
    }

    impl Drop for Decoder {
        fn drop(&mut self) {
            // SAFETY: the decoder is not used again.
            unsafe { nghttp2_hd_inflate_del(self.0) };
        }
    }
}
