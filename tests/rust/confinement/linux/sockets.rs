//! Cases for the addresses, options and errors of TCP and UDP sockets.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::path::Path;
use std::thread;

use socket2::{Domain, SockRef, Socket, Type};

use super::{block_on, error_of, ms};

fn connected_pair() -> io::Result<(TcpStream, TcpStream)> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    Ok((TcpStream::connect(listener.local_addr()?)?, listener.accept()?.0))
}

/// Opens a listener after `prepare` has set its options.
fn listen(address: SocketAddr, prepare: fn(&Socket) -> io::Result<()>) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    prepare(&socket)?;
    socket.bind(&address.into())?;
    socket.listen(64)?;
    Ok(socket.into())
}

pub(super) fn addresses_share_a_port(_: &Path) -> io::Result<()> {
    let first = TcpListener::bind("127.0.0.1:0")?;
    let port = first.local_addr()?.port();
    let second = TcpListener::bind(("127.0.0.2", port))?;
    assert_eq!(error_of(TcpListener::bind(("0.0.0.0", port))), Some(ErrorKind::AddrInUse));
    assert_eq!(error_of(TcpStream::connect(("127.0.0.3", port))), Some(ErrorKind::ConnectionRefused));
    let client = TcpStream::connect(("127.0.0.2", port))?;
    assert_eq!(second.accept()?.1, client.local_addr()?);

    let first = UdpSocket::bind("127.0.0.1:0")?;
    let second = UdpSocket::bind(("127.0.0.2", first.local_addr()?.port()))?;
    second.send_to(b"x", first.local_addr()?)?;
    Ok(assert_eq!(first.recv_from(&mut [0])?.1, second.local_addr()?))
}

pub(super) fn families_share_a_port(_: &Path) -> io::Result<()> {
    let first = TcpListener::bind("127.0.0.1:0")?;
    let address = (Ipv6Addr::UNSPECIFIED, first.local_addr()?.port()).into();
    assert_eq!(error_of(listen(address, |socket| socket.set_only_v6(false))), Some(ErrorKind::AddrInUse));
    let second = listen(address, |socket| socket.set_only_v6(true))?;
    assert_eq!(second.local_addr()?, address);
    let client = TcpStream::connect(first.local_addr()?)?;
    Ok(assert_eq!(first.accept()?.1, client.local_addr()?))
}

pub(super) fn reuseport_spreads_connections(_: &Path) -> io::Result<()> {
    let first = listen((Ipv4Addr::LOCALHOST, 0).into(), |socket| socket.set_reuse_port(true))?;
    let address = first.local_addr()?;
    let second = listen(address, |socket| socket.set_reuse_port(true))?;
    assert_eq!(error_of(TcpListener::bind(address)), Some(ErrorKind::AddrInUse));
    let _clients = (0..32).map(|_| TcpStream::connect(address)).collect::<io::Result<Vec<_>>>()?;
    first.accept()?;
    second.accept().map(drop)
}

pub(super) fn sockets_know_their_addresses(_: &Path) -> io::Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.bind(&SocketAddr::from(([127, 0, 0, 2], 0)).into())?;
    let bound = socket.local_addr()?.as_socket();
    socket.connect(&listener.local_addr()?.into())?;
    assert_eq!(Some(listener.accept()?.1), bound);
    let udp = UdpSocket::bind("0.0.0.0:0")?;
    udp.connect(listener.local_addr()?)?;
    Ok(assert_eq!(udp.local_addr()?.ip(), Ipv4Addr::LOCALHOST))
}

pub(super) fn options_can_be_read_back(_: &Path) -> io::Result<()> {
    let listener = listen((Ipv4Addr::LOCALHOST, 0).into(), |socket| socket.set_keepalive(true))?;
    let client = Socket::from(TcpStream::connect(listener.local_addr()?)?);
    let server = Socket::from(listener.accept()?.0);
    assert!(server.keepalive()? && !client.keepalive()? && SockRef::from(&listener).is_listener()?);
    assert!(client.tcp_keepalive_retries()? > 0 && client.tcp_mss()? > 0);
    assert_eq!(client.protocol()?, Some(socket2::Protocol::TCP));
    client.set_recv_buffer_size(20_000)?;
    assert_eq!(client.recv_buffer_size()?, 40_000);
    let too_short = socket2::TcpKeepalive::new().with_time(ms(500));
    assert_eq!(error_of(client.set_tcp_keepalive(&too_short)), Some(ErrorKind::InvalidInput));
    let udp = UdpSocket::bind("127.0.0.1:0")?;
    Ok(assert_eq!((udp.multicast_loop_v4()?, udp.multicast_ttl_v4()?, udp.broadcast()?), (true, 1, false)))
}

pub(super) fn the_user_timeout_can_be_read_back(_: &Path) -> io::Result<()> {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None)?;
    socket.set_tcp_user_timeout(Some(ms(1_500)))?;
    Ok(assert_eq!(socket.tcp_user_timeout()?, Some(ms(1_500))))
}

pub(super) fn zero_linger_resets_once(_: &Path) -> io::Result<()> {
    let (mut client, server) = connected_pair()?;
    SockRef::from(&server).set_linger(Some(ms(0)))?;
    drop(server);
    assert_eq!(error_of(client.read(&mut [0])), Some(ErrorKind::ConnectionReset));
    assert_eq!(client.read(&mut [0])?, 0);
    Ok(assert_eq!(error_of(client.write(b"x")), Some(ErrorKind::BrokenPipe)))
}

pub(super) fn writing_to_a_closed_peer_breaks_the_pipe(_: &Path) -> io::Result<()> {
    let (mut client, _) = connected_pair()?;
    assert_eq!(client.read(&mut [0])?, 0);
    let result = io::copy(&mut io::repeat(0), &mut client);
    assert_eq!(error_of(result), Some(ErrorKind::BrokenPipe));
    Ok(assert_eq!(client.read(&mut [0])?, 0))
}

pub(super) fn shutdown_wakes_blocked_threads(_: &Path) -> io::Result<()> {
    let (listener, (client, _server)) = (TcpListener::bind("127.0.0.1:0")?, connected_pair()?);
    thread::scope(|scope| {
        let acceptor = scope.spawn(|| error_of(listener.accept()));
        let writer = scope.spawn(|| error_of(io::copy(&mut io::repeat(0), &mut &client)));
        thread::sleep(ms(30));
        SockRef::from(&listener).shutdown(Shutdown::Both)?;
        client.shutdown(Shutdown::Both)?;
        assert_eq!(acceptor.join().expect("no panic"), Some(ErrorKind::InvalidInput));
        Ok(assert_eq!(writer.join().expect("no panic"), Some(ErrorKind::BrokenPipe)))
    })
}

pub(super) fn connected_udp_reports_a_closed_port(_: &Path) -> io::Result<()> {
    block_on(async {
        let socket = tokio::net::UdpSocket::bind("127.0.0.1:0").await?;
        socket.connect(("127.0.0.3", socket.local_addr()?.port())).await?;
        socket.send(b"x").await?;
        Ok(assert_eq!(error_of(socket.recv(&mut [0]).await), Some(ErrorKind::ConnectionRefused)))
    })
}
