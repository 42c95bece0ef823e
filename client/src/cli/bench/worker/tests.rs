use super::*;

#[test]
fn timeouts_and_broken_connections_have_different_names() {
    assert_eq!(Disconnect::from(&io::Error::from(io::ErrorKind::TimedOut)), Disconnect("timeout"));
    assert_eq!(Disconnect::from(&io::Error::from(io::ErrorKind::ConnectionReset)), Disconnect("connection"));
    assert_eq!(Disconnect::from(&io::Error::from(io::ErrorKind::UnexpectedEof)), Disconnect("connection"));
}
