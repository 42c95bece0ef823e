//! The SIGBUS handler, and the table of maps from which it learns the file and offset of an unreadable page.

use super::restart::begin_anew;
use std::ffi::CString;
use std::io;
use std::mem::MaybeUninit;
use std::path::Path;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicUsize, Ordering, fence};

/// File in the data directory in which the SIGBUS handler leaves its message for the next startup.
pub(in crate::storage) const NOTE: &str = "unreadable";
/// Capacity of the handler's table of maps: more than the manifest can list files. Entries that are never used take no
/// memory.
const TABLE_ENTRIES: usize = 1 << 15;
/// Bytes of a path that the table keeps. A longer path loses its beginning.
const NAME_BYTES: usize = 96;

/// A map registered with the SIGBUS handler. Only the thread that set `claimed` changes the other fields. `version`
/// works as a seqlock and is odd during a change. The handler must not wait, so it skips an entry that is being
/// changed.
pub(super) struct MappingEntry {
    claimed: AtomicBool,
    version: AtomicUsize,
    pub(super) start: AtomicUsize,
    length: AtomicUsize,
    name: [AtomicU8; NAME_BYTES],
    name_length: AtomicUsize,
}

static NOTE_PATH: OnceLock<CString> = OnceLock::new();

pub(super) static TABLE: [MappingEntry; TABLE_ENTRIES] = [const {
    MappingEntry {
        claimed: AtomicBool::new(false),
        version: AtomicUsize::new(0),
        start: AtomicUsize::new(0),
        length: AtomicUsize::new(0),
        name: [const { AtomicU8::new(0) }; NAME_BYTES],
        name_length: AtomicUsize::new(0),
    }
}; TABLE_ENTRIES];

impl MappingEntry {
    fn set(&self, start: usize, length: usize, name: &[u8]) {
        self.version.fetch_add(1, Ordering::Relaxed);
        fence(Ordering::Release);
        self.start.store(start, Ordering::Relaxed);
        self.length.store(length, Ordering::Relaxed);
        for (to, from) in self.name.iter().zip(name) {
            to.store(*from, Ordering::Relaxed);
        }
        self.name_length.store(name.len(), Ordering::Relaxed);
        self.version.fetch_add(1, Ordering::Release);
    }

    /// Takes this entry for a new map, and returns whether it was free.
    fn claim(&self) -> bool {
        if self.claimed.load(Ordering::Relaxed) {
            return false;
        }
        !self.claimed.swap(true, Ordering::Acquire)
    }

    /// Frees this entry for another map.
    pub(super) fn unregister(&self) {
        self.set(0, 0, b"");
        self.claimed.store(false, Ordering::Release);
    }

    /// The offset of `address` in the mapped file, if this entry covers it.
    pub(super) fn offset_of(&self, address: usize) -> Option<usize> {
        let version = self.version.load(Ordering::Acquire);
        let start = self.start.load(Ordering::Relaxed);
        let length = self.length.load(Ordering::Relaxed);
        fence(Ordering::Acquire);
        let stable = version.is_multiple_of(2) && version == self.version.load(Ordering::Relaxed);
        let offset = address.wrapping_sub(start);
        (stable && offset < length).then_some(offset)
    }
}

/// Registers a map in a free entry of the table. Returns `None` if the table is full.
pub(super) fn register(start: usize, length: usize, path: &Path) -> Option<&'static MappingEntry> {
    let name = path.as_os_str().as_encoded_bytes();
    for entry in &TABLE {
        if entry.claim() {
            entry.set(start, length, &name[name.len().saturating_sub(NAME_BYTES)..]);
            return Some(entry);
        }
    }
    None
}

/// Installs the SIGBUS handler. Call this once, before the first map is read.
///
/// On SIGBUS inside a map, the handler writes a line with the file and offset to standard error and to the file
/// `unreadable` in `directory`, then restarts the process with [`begin_anew`]. The next startup treats that file as a
/// report of corruption. SIGBUS anywhere else keeps its default action.
pub fn install_sigbus_handler(directory: &Path) -> io::Result<()> {
    let path = CString::new(directory.join(NOTE).into_os_string().into_encoded_bytes())?;
    NOTE_PATH.get_or_init(|| path);
    // SAFETY: an all-zero sigaction is a valid value (no flags, empty mask), filled in before it is used; the handler
    // calls only async-signal-safe functions.
    let result = unsafe {
        let mut action: libc::sigaction = MaybeUninit::zeroed().assume_init();
        action.sa_sigaction = on_sigbus as *const () as libc::sighandler_t;
        action.sa_flags = libc::SA_SIGINFO;
        libc::sigaction(libc::SIGBUS, &action, std::ptr::null_mut())
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

/// Runs on the thread that touched the page. Takes no lock, allocates nothing, and calls only async-signal-safe
/// functions. The entry of the faulting map cannot change meanwhile: this thread is inside `Mapping::with`, which keeps
/// the map alive.
extern "C" fn on_sigbus(_signal: libc::c_int, info: *mut libc::siginfo_t, _context: *mut libc::c_void) {
    // SAFETY: with SA_SIGINFO the kernel passes a valid siginfo_t; for SIGBUS it holds the address (0 if another
    // process sent it).
    let address = unsafe { (*info).si_addr() } as usize;
    for entry in &TABLE {
        if let Some(offset) = entry.offset_of(address) {
            report(entry, offset);
            begin_anew();
        }
    }
    // SAFETY: both calls are async-signal-safe. The signal is blocked until the handler returns, and then has its
    // default action.
    unsafe {
        libc::signal(libc::SIGBUS, libc::SIG_DFL);
        libc::raise(libc::SIGBUS);
    }
}

/// Reports a fault with a single `write`, so that the line cannot interleave with other output.
fn report(entry: &MappingEntry, offset: usize) {
    let mut line = StackBuffer { bytes: [0; 320], length: 0 };
    line.push(b"fatal: ");
    for byte in entry.name.iter().take(entry.name_length.load(Ordering::Relaxed)) {
        line.push(&[byte.load(Ordering::Relaxed)]);
    }
    line.push(b" cannot be read at offset ");
    line.push_number(offset);
    line.push(
        b" (SIGBUS): the device lost the page or the file was truncated; the node restarts, and refuses the value \
          until it is repaired; check the disk\n",
    );
    // SAFETY: the pointer and the length describe initialised bytes of `line`, the path is NUL-terminated, and `open`
    // and `write` are async-signal-safe. Nothing can be done if one of them fails.
    unsafe {
        libc::write(2, line.bytes.as_ptr().cast(), line.length);
        if let Some(path) = NOTE_PATH.get() {
            let note =
                libc::open(path.as_ptr(), libc::O_WRONLY | libc::O_CREAT | libc::O_TRUNC | libc::O_CLOEXEC, 0o644);
            libc::write(note, line.bytes.as_ptr().cast(), line.length);
        }
    }
}

/// A line of text built on the stack. Text that does not fit is dropped.
struct StackBuffer {
    bytes: [u8; 320],
    length: usize,
}

impl StackBuffer {
    fn push(&mut self, text: &[u8]) {
        for byte in text {
            if self.length < self.bytes.len() {
                self.bytes[self.length] = *byte;
                self.length += 1;
            }
        }
    }

    fn push_number(&mut self, mut number: usize) {
        let mut digits = [0; 20];
        let mut first = digits.len();
        loop {
            first -= 1;
            digits[first] = b'0' + (number % 10) as u8;
            number /= 10;
            if number == 0 {
                break;
            }
        }
        self.push(&digits[first..]);
    }
}
