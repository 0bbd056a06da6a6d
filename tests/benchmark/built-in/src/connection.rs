//! Buffered non-blocking TCP connections. A socket's poll token is its file descriptor.

use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::os::fd::AsRawFd;

use mio::event::Event;
use mio::net::{TcpListener, TcpStream};
use mio::{Interest, Registry, Token};

fn token(socket: &impl AsRawFd) -> Token {
    Token(socket.as_raw_fd() as usize)
}

pub struct Listener(TcpListener);

impl Listener {
    pub fn bind(address: SocketAddr, registry: &Registry) -> io::Result<Self> {
        let mut listener = TcpListener::bind(address)?;
        let token = token(&listener);
        registry.register(&mut listener, token, Interest::READABLE)?;
        Ok(Self(listener))
    }

    /// Accepts all waiting connections if `event` is for this listener.
    pub fn accept(&self, event: &Event, registry: &Registry) -> Vec<Connection> {
        let mut connections = Vec::new();
        if event.token() == token(&self.0) {
            while let Ok((stream, _)) = self.0.accept() {
                connections.extend(Connection::new(stream, registry));
            }
        }
        connections
    }
}

pub struct Connection {
    stream: TcpStream,
    is_writable: bool,
    pub is_closed: bool,
    pub received: Vec<u8>,
    pub unsent: Vec<u8>,
}

impl Connection {
    pub fn connect(address: SocketAddr, registry: &Registry) -> io::Result<Self> {
        Self::new(TcpStream::connect(address)?, registry)
    }

    fn new(mut stream: TcpStream, registry: &Registry) -> io::Result<Self> {
        stream.set_nodelay(true)?;
        let token = token(&stream);
        registry.register(&mut stream, token, Interest::READABLE | Interest::WRITABLE)?;
        Ok(Self { stream, is_writable: false, is_closed: false, received: Vec::new(), unsent: Vec::new() })
    }

    /// Reads the available bytes and updates the connection's state, if `event` is for this connection.
    pub fn on_event(&mut self, event: &Event) {
        if event.token() != token(&self.stream) {
            return;
        }
        self.is_writable |= event.is_writable();
        self.is_closed |= event.is_read_closed() || event.is_error();
        if !event.is_readable() {
            return;
        }
        let mut buffer = [0; 16_384];
        loop {
            match self.stream.read(&mut buffer) {
                Ok(length) => {
                    self.received.extend(&buffer[..length]);
                    self.is_closed |= length == 0;
                    // On Linux, a short read has drained the socket. Stopping here saves a system call.
                    if length < buffer.len() {
                        return;
                    }
                }
                Err(error) => {
                    self.is_closed |= error.kind() != ErrorKind::WouldBlock;
                    return;
                }
            }
        }
    }

    /// Sends as many bytes as the socket accepts.
    pub fn flush(&mut self) {
        while self.is_writable && !self.is_closed && !self.unsent.is_empty() {
            match self.stream.write(&self.unsent) {
                Ok(length) => drop(self.unsent.drain(..length)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_writable = false,
                Err(_) => self.is_closed = true,
            }
        }
    }
}
