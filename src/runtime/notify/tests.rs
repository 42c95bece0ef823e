use super::*;

#[test]
fn a_state_reaches_sockets_with_a_path_and_with_an_abstract_name() {
    let scratch = tempfile::tempdir().expect("a scratch directory");
    let path = scratch.path().join("notify");
    let abstract_name = format!("apexkv-test-{}", std::process::id());
    let address = SocketAddr::from_abstract_name(&abstract_name).expect("a short name");
    let sockets = [
        (path.clone().into_os_string(), UnixDatagram::bind(&path).expect("a new path")),
        (format!("@{abstract_name}").into(), UnixDatagram::bind_addr(&address).expect("a new name")),
    ];
    for (name, socket) in sockets {
        send_to(&name, "READY=1", &[]).expect("the socket is there");
        let mut buffer = [0; 100];
        let length = socket.recv(&mut buffer).expect("a datagram has arrived");
        assert_eq!(&buffer[..length], b"READY=1");
    }
}
