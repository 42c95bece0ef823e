//! The server side of nghttp2, without I/O: [`Session::receive`] turns bytes into calls of a [`Handler`], and
//! [`Session::send`] turns what was submitted into bytes. The library checks the framing, keeps the windows and the
//! header tables, and answers SETTINGS and PING.
//!
//! Safety contract: the library calls back only from `nghttp2_session_mem_recv2` and `nghttp2_session_mem_send2`.
//! During these two calls, and only then, its user data points to a [`Context`] on the stack. The session is borrowed
//! meanwhile, so no handler can reach it. The library copies all that is submitted, except bodies, which it reads
//! through the handler.

#![allow(unsafe_code)]

use crate::service::limits::{
    ETCD_CALLS_MAX, HTTP_HEAD_BYTES_MAX, HTTP2_CONTINUATIONS_MAX, HTTP2_RESETS_BURST, HTTP2_RESETS_PER_SECOND,
    HTTP2_SETTINGS_MAX, HTTP2_UNSENT_ACKS_MAX,
};
use libnghttp2_sys::*;
use smallvec::SmallVec;
use std::ffi::{CStr, c_int, c_void};
use std::ptr::{self, NonNull};

/// The window of the whole connection. It reopens as bytes arrive: if it waited for memory, messages that have their
/// memory could not complete. The windows of the streams provide the backpressure.
const CONNECTION_WINDOW: i32 = 1 << 26;
/// The largest frame that the library sends.
const FRAME_BYTES: usize = 16 << 10;
/// The default urgency of RFC 9218.
const URGENCY: u32 = 3;

pub(super) type StreamId = i32;

/// The error codes of HTTP/2 that this server sends by itself.
#[derive(Clone, Copy, Debug)]
#[repr(u32)]
pub(super) enum ErrorCode {
    None = NGHTTP2_NO_ERROR,
    Internal = NGHTTP2_INTERNAL_ERROR,
    RefusedStream = NGHTTP2_REFUSED_STREAM,
    EnhanceYourCalm = NGHTTP2_ENHANCE_YOUR_CALM,
}

/// Takes what arrives, and provides the bodies that leave. Its methods run inside the library, so they only copy and
/// count.
pub(super) trait Handler {
    /// The headers of a request begin. No other frame arrives before they end.
    fn begin_head(&mut self);
    fn header(&mut self, name: &[u8], value: &[u8]);
    fn end_head(&mut self, stream: StreamId);
    fn data(&mut self, stream: StreamId, bytes: &[u8]);
    /// The client has sent all of its request.
    fn end_request(&mut self, stream: StreamId);
    /// The stream is complete, or one side has reset it.
    fn closed(&mut self, stream: StreamId);
    /// Returns the next at most `max` bytes of the submitted body, and whether they are the last.
    fn body(&mut self, stream: StreamId, max: usize) -> Option<(&[u8], bool)>;
}

/// What the callbacks work on.
struct Context<'a> {
    handler: &'a mut dyn Handler,
    data_bytes: usize,
    has_reset: bool,
}

/// One connection.
pub(super) struct Session {
    raw: NonNull<nghttp2_session>,
    /// After a fatal error the library allows nothing but deleting the session.
    has_failed: bool,
    streams_max: usize,
    is_draining: bool,
}

impl Session {
    /// Creates a session that expects the client's preface, and submits the server's.
    pub(super) fn new() -> Session {
        let mut callbacks = ptr::null_mut();
        let mut options = ptr::null_mut();
        let mut raw = ptr::null_mut();
        // SAFETY: both objects are used only after they were created. The session copies them, so they can be deleted.
        unsafe {
            assert!(
                nghttp2_session_callbacks_new(&mut callbacks) == 0 && nghttp2_option_new(&mut options) == 0,
                "out of memory"
            );
            nghttp2_session_callbacks_set_on_begin_headers_callback(callbacks, Some(on_begin_headers));
            nghttp2_session_callbacks_set_on_header_callback(callbacks, Some(on_header));
            nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, Some(on_data));
            nghttp2_session_callbacks_set_on_frame_recv_callback(callbacks, Some(on_frame));
            nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, Some(on_close));
            nghttp2_option_set_no_auto_window_update(options, 1);
            // The library's checks of HTTP would reject the `:authority` that etcd's Go client 3.5.0 sends.
            nghttp2_option_set_no_http_messaging(options, 1);
            nghttp2_option_set_stream_reset_rate_limit(options, HTTP2_RESETS_BURST, HTTP2_RESETS_PER_SECOND);
            nghttp2_option_set_max_continuations(options, HTTP2_CONTINUATIONS_MAX);
            nghttp2_option_set_max_settings(options, HTTP2_SETTINGS_MAX);
            nghttp2_option_set_max_outbound_ack(options, HTTP2_UNSENT_ACKS_MAX);
            assert!(nghttp2_session_server_new2(&mut raw, callbacks, ptr::null_mut(), options) == 0, "out of memory");
            nghttp2_option_del(options);
            nghttp2_session_callbacks_del(callbacks);
        }
        let mut session = Session {
            raw: NonNull::new(raw).expect("the session was created"),
            has_failed: false,
            streams_max: ETCD_CALLS_MAX,
            is_draining: false,
        };
        let settings = [
            (NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS, ETCD_CALLS_MAX),
            (NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, HTTP_HEAD_BYTES_MAX),
            // Only with this does the library let the server choose priorities.
            (NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1),
        ];
        let settings =
            settings.map(|(id, value)| nghttp2_settings_entry { settings_id: id as i32, value: value as u32 });
        // SAFETY: the pointer and the length are those of `settings`.
        session.call(|raw| unsafe { nghttp2_submit_settings(raw, 0, settings.as_ptr(), settings.len()) });
        session.set_window(0, CONNECTION_WINDOW as usize);
        session
    }

    /// Calls the library with the valid session, unless that has failed, and notes a fatal error. Other errors mean
    /// that the stream has closed meanwhile, of which the handler learns anyway. Returns 0 after an error.
    fn call<T: Into<i64>>(&mut self, function: impl FnOnce(*mut nghttp2_session) -> T) -> usize {
        if self.has_failed {
            return 0;
        }
        let result: i64 = function(self.raw.as_ptr()).into();
        if result < i64::from(NGHTTP2_ERR_FATAL) {
            // SAFETY: the library returns a static C string for any number.
            log::debug!("HTTP/2: {}", unsafe { CStr::from_ptr(nghttp2_strerror(result as c_int)) }.to_string_lossy());
            self.has_failed = true;
        }
        usize::try_from(result).unwrap_or(0)
    }

    /// Like [`Session::call`], for the two functions that call back.
    fn call_with(&mut self, context: &mut Context<'_>, function: impl FnOnce(*mut nghttp2_session) -> isize) -> usize {
        self.call(|raw| {
            // SAFETY: `context` is borrowed until the pointer is removed again.
            unsafe { nghttp2_session_set_user_data(raw, ptr::from_mut(context).cast()) };
            let result = function(raw);
            // SAFETY: the session is valid.
            unsafe { nghttp2_session_set_user_data(raw, ptr::null_mut()) };
            result as i64
        })
    }

    /// Processes all of `bytes`. Every stream that the handler still has afterwards may be served.
    pub(super) fn receive(&mut self, bytes: &[u8], handler: &mut dyn Handler, out: &mut Vec<u8>) {
        let mut context = Context { handler, data_bytes: 0, has_reset: false };
        // SAFETY: the pointer and the length are those of `bytes`. No callback pauses, so the library takes them all.
        self.call_with(&mut context, |raw| unsafe { nghttp2_session_mem_recv2(raw, bytes.as_ptr(), bytes.len()) });
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_consume_connection(raw, context.data_bytes) });
        // After too many resets the library queues a GOAWAY, but accepts later streams until that is sent. The client
        // takes those for unprocessed and resends them, so they must be closed before they are served. Sending the
        // queued frames does that. SAFETY: the session is valid.
        while context.has_reset && self.call(|raw| unsafe { nghttp2_session_get_outbound_queue_size(raw) } as i64) > 0 {
            if !self.send_frame(&mut context, out) {
                break;
            }
        }
    }

    /// Appends frames to `out` until it has `limit` bytes, or nothing more can be sent.
    pub(super) fn send(&mut self, handler: &mut dyn Handler, out: &mut Vec<u8>, limit: usize) {
        let mut context = Context { handler, data_bytes: 0, has_reset: false };
        while out.len() < limit {
            if !self.send_frame(&mut context, out) {
                break;
            }
        }
    }

    fn send_frame(&mut self, context: &mut Context<'_>, out: &mut Vec<u8>) -> bool {
        let mut frame = ptr::null();
        // SAFETY: `frame` is a valid place for the result.
        let length = self.call_with(context, |raw| unsafe { nghttp2_session_mem_send2(raw, &mut frame) });
        // SAFETY: the library has returned this many bytes, which stay valid until it is called again.
        out.extend_from_slice(unsafe { slice(frame, length) });
        length > 0
    }

    /// Whether [`Session::send`] has anything to send.
    pub(super) fn wants_to_send(&mut self) -> bool {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_want_write(raw) }) > 0
    }

    /// Whether the connection is over: it has failed, or all streams have closed after a GOAWAY.
    pub(super) fn is_finished(&mut self) -> bool {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_want_read(raw) }) == 0 && !self.wants_to_send()
    }

    /// Submits headers or trailers. They overtake a body, so trailers must wait until the handler has provided all of
    /// it.
    pub(super) fn submit_headers(&mut self, stream: StreamId, fields: &[(&str, &str)], is_last: bool) {
        let field = |(name, value): &(&str, &str)| nghttp2_nv {
            name: name.as_ptr().cast_mut(),
            value: value.as_ptr().cast_mut(),
            namelen: name.len(),
            valuelen: value.len(),
            flags: 0,
        };
        let fields: SmallVec<nghttp2_nv, 4> = fields.iter().map(field).collect();
        let flags = end_flag(is_last);
        // SAFETY: the library copies the fields, and does not write to them.
        self.call(|raw| unsafe {
            nghttp2_submit_headers(raw, flags, stream, ptr::null(), fields.as_ptr(), fields.len(), ptr::null_mut())
        });
    }

    /// Submits a body of `bytes`, which [`Handler::body`] provides. The stream's previous one must be sent.
    pub(super) fn submit_body(&mut self, stream: StreamId, bytes: usize, is_last: bool) {
        if bytes > FRAME_BYTES {
            // Streams take turns, so that a long list does not hold up the replies behind it.
            let priority = nghttp2_extpri { urgency: URGENCY, inc: 1 };
            // SAFETY: the library copies `priority`.
            self.call(|raw| unsafe { nghttp2_session_change_extpri_stream_priority(raw, stream, &priority, 1) });
        }
        let provider = nghttp2_data_provider2 {
            source: nghttp2_data_source { ptr: ptr::null_mut() },
            read_callback: Some(read_body),
        };
        // SAFETY: the library copies `provider`.
        self.call(|raw| unsafe { nghttp2_submit_data2(raw, end_flag(is_last), stream, &provider) });
    }

    /// Whether the last frame of the response has been sent.
    pub(super) fn has_responded(&mut self, stream: StreamId) -> bool {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_get_stream_local_close(raw, stream) }) > 0
    }

    /// Lets the client send `bytes` more on the stream, in place of bytes that it has sent.
    pub(super) fn reopen_window(&mut self, stream: StreamId, bytes: usize) {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_consume_stream(raw, stream, bytes) });
    }

    /// Sets the size of the stream's window.
    pub(super) fn set_window(&mut self, stream: StreamId, bytes: usize) {
        let bytes = i32::try_from(bytes).unwrap_or(i32::MAX);
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_set_local_window_size(raw, 0, stream, bytes) });
    }

    pub(super) fn reset(&mut self, stream: StreamId, code: ErrorCode) {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_submit_rst_stream(raw, 0, stream, code as u32) });
    }

    /// Tells the client to use another connection for further calls. The GOAWAY names the last stream that the handler
    /// has seen, because clients resend the calls above it. The handler must ignore later streams.
    pub(super) fn go_away(&mut self) {
        // SAFETY: the session is valid.
        let last = self.call(|raw| unsafe { nghttp2_session_get_last_proc_stream_id(raw) });
        self.go_away_after(last as StreamId);
    }

    /// Like [`Session::go_away`]. No stream above `last` may have had an effect.
    pub(super) fn go_away_after(&mut self, last: StreamId) {
        // SAFETY: the session is valid, and the frame has no data.
        self.call(|raw| unsafe { nghttp2_submit_goaway(raw, 0, last, 0, ptr::null(), 0) });
    }

    /// Like [`Session::go_away`], but streams that are under way are served, and the client closes the connection.
    pub(super) fn drain(&mut self) {
        if !self.is_draining {
            self.is_draining = true;
            // SAFETY: the session is valid.
            self.call(|raw| unsafe { nghttp2_submit_shutdown_notice(raw) });
        }
    }

    /// Raises the number of streams that the client may open.
    pub(super) fn allow_streams(&mut self, count: usize) {
        if count > self.streams_max {
            self.streams_max = count;
            let setting = nghttp2_settings_entry {
                settings_id: NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS as i32,
                value: count as u32,
            };
            // SAFETY: the library copies this one entry.
            self.call(|raw| unsafe { nghttp2_submit_settings(raw, 0, &setting, 1) });
        }
    }

    /// Ends the connection with a GOAWAY, whatever streams are open.
    pub(super) fn terminate(&mut self, code: ErrorCode) {
        // SAFETY: the session is valid.
        self.call(|raw| unsafe { nghttp2_session_terminate_session(raw, code as u32) });
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // SAFETY: the session is not used again, and deleting it calls no callback.
        unsafe { nghttp2_session_del(self.raw.as_ptr()) };
    }
}

fn end_flag(is_last: bool) -> u8 {
    if is_last { NGHTTP2_FLAG_END_STREAM as u8 } else { 0 }
}

/// # Safety
/// Unless `length` is 0, `start` must point to that many bytes, which stay unchanged for `'a`.
unsafe fn slice<'a>(start: *const u8, length: usize) -> &'a [u8] {
    // SAFETY: see above.
    if length == 0 { &[] } else { unsafe { std::slice::from_raw_parts(start, length) } }
}

/// # Safety
/// `user_data` must be the argument of the running callback, and the result must not outlive that.
unsafe fn context<'a>(user_data: *mut c_void) -> &'a mut Context<'a> {
    // SAFETY: `Session::call_with` has set the pointer, and callbacks do not nest.
    unsafe { &mut *user_data.cast() }
}

/// Whether the frame has the headers of a request, as opposed to its trailers.
///
/// # Safety
/// `frame` must be the argument of the running callback.
unsafe fn is_request(frame: *const nghttp2_frame) -> bool {
    // SAFETY: every variant begins with `hd`, whose type selects the variant.
    unsafe { u32::from((*frame).hd.type_) == NGHTTP2_HEADERS && (*frame).headers.cat == NGHTTP2_HCAT_REQUEST }
}

unsafe extern "C" fn on_begin_headers(
    _: *mut nghttp2_session,
    frame: *const nghttp2_frame,
    user_data: *mut c_void,
) -> c_int {
    // SAFETY: these are the arguments of this callback.
    unsafe {
        if is_request(frame) {
            context(user_data).handler.begin_head();
        }
    }
    0
}

unsafe extern "C" fn on_header(
    _: *mut nghttp2_session,
    frame: *const nghttp2_frame,
    name: *const u8,
    name_length: usize,
    value: *const u8,
    value_length: usize,
    _flags: u8,
    user_data: *mut c_void,
) -> c_int {
    // SAFETY: these are the arguments of this callback.
    unsafe {
        if is_request(frame) {
            context(user_data).handler.header(slice(name, name_length), slice(value, value_length));
        }
    }
    0
}

unsafe extern "C" fn on_data(
    _: *mut nghttp2_session,
    _flags: u8,
    stream: StreamId,
    data: *const u8,
    length: usize,
    user_data: *mut c_void,
) -> c_int {
    // SAFETY: this is the argument of this callback.
    let context = unsafe { context(user_data) };
    // SAFETY: these are the arguments of this callback.
    let bytes = unsafe { slice(data, length) };
    context.data_bytes += length;
    context.handler.data(stream, bytes);
    0
}

unsafe extern "C" fn on_frame(_: *mut nghttp2_session, frame: *const nghttp2_frame, user_data: *mut c_void) -> c_int {
    // SAFETY: this is the argument of this callback.
    let context = unsafe { context(user_data) };
    // SAFETY: this is the argument of this callback, and every variant of a frame begins with `hd`.
    let header = unsafe { (*frame).hd };
    // SAFETY: this is the argument of this callback.
    if unsafe { is_request(frame) } {
        context.handler.end_head(header.stream_id);
    }
    match u32::from(header.type_) {
        NGHTTP2_HEADERS | NGHTTP2_DATA if header.flags & end_flag(true) != 0 => {
            context.handler.end_request(header.stream_id)
        }
        NGHTTP2_RST_STREAM => context.has_reset = true,
        _ => {}
    }
    0
}

unsafe extern "C" fn on_close(_: *mut nghttp2_session, stream: StreamId, _code: u32, user_data: *mut c_void) -> c_int {
    // SAFETY: this is the argument of this callback.
    unsafe { context(user_data) }.handler.closed(stream);
    0
}

unsafe extern "C" fn read_body(
    _: *mut nghttp2_session,
    stream: StreamId,
    buffer: *mut u8,
    capacity: usize,
    flags: *mut u32,
    _: *mut nghttp2_data_source,
    user_data: *mut c_void,
) -> isize {
    // SAFETY: this is the argument of this callback.
    let handler = &mut *unsafe { context(user_data) }.handler;
    let mut filled = 0;
    while filled < capacity {
        // Without a body, this resets the stream.
        let Some((bytes, is_last)) = handler.body(stream, capacity - filled) else {
            return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE as isize;
        };
        assert!(bytes.len() <= capacity - filled, "the handler has returned more than it was asked for");
        // SAFETY: `buffer` has `capacity` bytes, which the assertion covers, and belongs to the library.
        unsafe { ptr::copy_nonoverlapping(bytes.as_ptr(), buffer.add(filled), bytes.len()) };
        filled += bytes.len();
        if is_last {
            // SAFETY: the library passes a valid place for the flags.
            unsafe { *flags |= NGHTTP2_DATA_FLAG_EOF };
            break;
        }
    }
    filled as isize
}
