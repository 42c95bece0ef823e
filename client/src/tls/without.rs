//! Replaces [`crate::tls`] if the cargo feature `tls` is off, so that a plain-text client does not compile rustls.

use std::io;
use std::net::TcpStream;
use std::time::Instant;

/// Cannot be constructed without the cargo feature `tls`.
#[derive(Clone, Debug)]
pub enum Tls {}

impl Tls {
    pub(crate) fn has_client_certificate(&self) -> bool {
        match *self {}
    }
}

#[derive(Debug)]
pub(crate) enum ClientSession {}

impl ClientSession {
    pub(crate) const READ_MIN: usize = 1;

    pub(crate) fn handshake(tls: &Tls, _: &str, _: &TcpStream, _: Instant) -> io::Result<ClientSession> {
        match *tls {}
    }

    pub(crate) fn read(&mut self, _: &TcpStream, _: &mut [u8]) -> io::Result<usize> {
        match *self {}
    }

    pub(crate) fn write(&mut self, _: &TcpStream, _: &[u8]) -> io::Result<usize> {
        match *self {}
    }
}
