//! An established TLS session, independent of its socket: it turns ciphertext into plaintext and back. Clients and
//! nodes both use it, each with its own way of waiting for the socket.

use super::diagnosis;
use rustls::pki_types::CertificateDer;
use rustls::{Connection, InvalidMessage, IoState};
use std::error::Error;
use std::io::{self, BufRead, ErrorKind, Read, Write};

/// The maximum size of a TLS record, encrypted or not. This also holds for TLS 1.2, because only its AEAD ciphers are
/// used.
pub const RECORD_BYTES: usize = (16 << 10) + 256 + 5;
/// The maximum plaintext in one record.
const PLAINTEXT_BYTES: usize = 16 << 10;

/// An established TLS session. The caller owns the socket.
#[derive(Debug)]
pub struct TlsSession(Box<Connection>);

impl TlsSession {
    /// Performs the handshake. `process` must call [`Connection::process_new_packets`], which does the CPU-heavy work.
    /// Timeouts are those of `socket`. If the other side is at fault, it is sent an alert. Fails with
    /// [`ErrorKind::Unsupported`] if it does not speak TLS.
    pub fn shake_hands(
        mut session: Connection,
        process: impl Fn(&mut Connection) -> Result<IoState, rustls::Error>,
        socket: &mut (impl Read + Write),
    ) -> io::Result<TlsSession> {
        loop {
            while session.wants_write() {
                retry_on_interrupt(|| session.write_tls(socket))?;
            }
            if !session.is_handshaking() {
                return Ok(TlsSession(Box::new(session)));
            }
            let received = retry_on_interrupt(|| session.read_tls(socket))?;
            if received == 0 {
                return Err(io::Error::new(
                    ErrorKind::UnexpectedEof,
                    "the other side closed the connection during the TLS handshake",
                ));
            }
            if let Err(error) = process(&mut session) {
                // Try to send the alert. Ignore errors: the handshake error matters more.
                let _ = session.write_tls(socket);
                return Err(explain(&error));
            }
        }
    }

    /// Returns the other side's certificate, if it presented one.
    pub fn certificate(&self) -> Option<&CertificateDer<'static>> {
        self.0.peer_certificates().and_then(<[_]>::first)
    }

    /// Decrypts all of `ciphertext` and passes the plaintext to `take`. The plaintext is at most as long as
    /// `ciphertext`, plus one record that was partially received earlier. Returns false once the other side has sent
    /// close_notify.
    pub fn open(&mut self, mut ciphertext: &[u8], mut take: impl FnMut(&[u8])) -> io::Result<bool> {
        loop {
            let mut reader = self.0.reader();
            loop {
                let taken = match reader.fill_buf() {
                    Ok([]) => return Ok(false),
                    Ok(bytes) => {
                        take(bytes);
                        bytes.len()
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                    Err(error) => return Err(error),
                };
                reader.consume(taken);
            }
            if ciphertext.is_empty() {
                return Ok(true);
            }
            self.0.read_tls(&mut ciphertext)?;
            self.0.process_new_packets().map_err(|error| explain(&error))?;
        }
    }

    /// Frees the buffer that a large record has left behind, unless a part of the next record is in it.
    pub fn shrink(&mut self) {
        /// rustls shrinks its buffer before each read.
        struct NoInput;

        impl Read for NoInput {
            fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
                Err(ErrorKind::WouldBlock.into())
            }
        }

        // Ignore errors: the read always fails.
        let _ = self.0.read_tls(&mut NoInput);
    }

    /// Encrypts a prefix of `bytes` as one record, and returns the length of that prefix. All earlier records must have
    /// been sent.
    pub fn seal(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let part = &bytes[..bytes.len().min(PLAINTEXT_BYTES)];
        // Occasionally a TLS 1.3 session updates its keys instead and accepts no bytes. TLS 1.2 cannot: with AES-GCM it
        // fails after 2^24 records.
        match self.0.writer().write(part)? {
            0 => self.0.writer().write(part),
            encrypted => Ok(encrypted),
        }
    }

    /// Writes all pending ciphertext to `socket`.
    pub fn flush(&mut self, socket: &mut impl Write) -> io::Result<()> {
        while self.0.wants_write() {
            retry_on_interrupt(|| self.0.write_tls(socket))?;
        }
        Ok(())
    }

    /// Encrypts `bytes` and writes to a non-blocking socket until it is full. Returns the number of plaintext bytes
    /// encrypted and the number of ciphertext bytes sent.
    pub fn offer(&mut self, bytes: &[u8], socket: &mut impl Write) -> io::Result<(usize, usize)> {
        let mut encrypted = 0;
        let mut sent = 0;
        loop {
            // rustls accepts only what fits in its buffer.
            encrypted += self.0.writer().write(&bytes[encrypted..])?;
            if !self.has_unsent() {
                return Ok((encrypted, sent));
            }
            match retry_on_interrupt(|| self.0.write_tls(socket))? {
                0 => return Ok((encrypted, sent)),
                taken => sent += taken,
            }
        }
    }

    /// Whether ciphertext is waiting to be sent.
    pub fn has_unsent(&self) -> bool {
        self.0.wants_write()
    }

    /// Queues close_notify. Without it, the other side cannot tell the end of the stream from a truncation attack.
    pub fn end(&mut self) {
        self.0.send_close_notify();
    }
}

/// Retries `step` on EINTR. This must not be left to the caller, which would encrypt the same bytes again.
fn retry_on_interrupt(mut step: impl FnMut() -> io::Result<usize>) -> io::Result<usize> {
    loop {
        match step() {
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            other => return other,
        }
    }
}

/// Returns an `InvalidData` error, for invalid bytes from the other side.
pub fn invalid(error: impl Into<Box<dyn Error + Send + Sync>>) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, error)
}

/// Converts a rustls error into one that names the cause and the remedy.
fn explain(error: &rustls::Error) -> io::Error {
    invalid(match error {
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => {
            return io::Error::new(ErrorKind::Unsupported, "the other side does not speak TLS");
        }
        rustls::Error::InvalidCertificate(wrong) => {
            format!("the other side's certificate is refused: {}", diagnosis::explain_certificate(wrong))
        }
        rustls::Error::PeerIncompatible(mismatch) => diagnosis::explain_mismatch(mismatch),
        rustls::Error::AlertReceived(alert) => diagnosis::explain_alert(*alert),
        rustls::Error::NoCertificatesPresented => {
            format!("{error}; other nodes need one, and with --client-cert-auth so do the clients of the etcd port")
        }
        other => other.to_string(),
    })
}

// The name in release 0.1.0.
#[doc(hidden)]
pub use self::TlsSession as Seal;
