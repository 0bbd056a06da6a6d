"""Probes a network in which each node has its own address: `addressed.py MODE NAME`. Each node serves registers on port 80.

n2 runs the probe selected by MODE against n1, prints its result, and exits if an assertion fails.
"""

import contextlib
import errno
import socket
import sys
import threading
import time

mode, name = sys.argv[1:]
BLOCK = bytes(range(256)) * 4096


def serve_registers():
    listener, values = socket.create_server(("localhost" if mode == "local" else "", 80)), {}
    while True:
        link, peer = listener.accept()
        with link, contextlib.suppress(OSError, IndexError):
            assert peer[0] == "10.0.1." + name[1:]
            key, _, value = link.recv(999).decode().split()[1][1:].partition("/")
            values[key] = value or values.get(key, "")
            link.send(f"HTTP/1.0 {200 if values[key] else 404} x\r\n\r\n{values[key]}".encode())


def echo(link, peer):
    with link, contextlib.suppress(OSError):
        link.sendall(f"{peer[0]}\n".encode())
        while data := link.recv(65536):
            link.sendall(data)


def serve_tcp():
    listener = socket.create_server(("", 7))
    while True:
        threading.Thread(target=echo, args=listener.accept()).start()


def serve_udp():
    link = socket.socket(type=socket.SOCK_DGRAM)
    link.bind(("", 7))
    while True:
        data, peer = link.recvfrom(65536)
        link.sendto(f"{peer[0]} {len(data)}".encode(), peer)


def error_of(action):
    try:
        action()
    except OSError as error:
        return error.errno


def calm():
    assert socket.gethostbyname(socket.gethostname()) == "10.0.0.2"
    assert error_of(lambda: socket.gethostbyname("unknown.invalid"))
    assert error_of(lambda: socket.create_connection(("n1", 8))) == errno.ECONNREFUSED
    assert error_of(lambda: socket.create_connection(("localhost", 7))) == errno.ECONNREFUSED
    assert error_of(lambda: socket.create_connection(("10.0.0.77", 7))) == errno.ECONNREFUSED
    link = socket.create_connection(("n1", 7))
    assert link.getpeername() == ("10.0.0.1", 7)
    threading.Thread(target=lambda: (link.sendall(BLOCK * 3), link.shutdown(socket.SHUT_WR))).start()
    assert link.makefile("rb").read() == b"10.0.0.2\n" + BLOCK * 3
    udp = socket.socket(type=socket.SOCK_DGRAM)
    udp.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, 1)
    for host, size in [("n1", 65507), ("255.255.255.255", 3)]:
        udp.sendto(bytes(size), (host, 7))
        assert udp.recvfrom(99) == (f"10.0.0.2 {size}".encode(), ("10.0.0.1", 7))
    udp.connect(("n1", 8))
    udp.send(b"?")
    assert error_of(lambda: udp.recv(9)) == errno.ECONNREFUSED
    print("all is as on a network")


def cut():
    links = [socket.create_connection(("n1", 7)).makefile("rwb", 0) for _ in range(20)]
    assert all(link.readline() for link in links)
    time.sleep(0.6)
    for link in links:
        link.write(b"late\n")
    began, ends = time.monotonic(), set()
    socket.create_connection(("n1", 7))
    waited = time.monotonic() - began
    for link in links:
        try:
            ends.add(link.readline().decode().strip())
        except ConnectionResetError:
            ends.add("reset")
    print("connect hung:", waited > 0.4, *sorted(ends))


for server in [serve_registers, serve_tcp, serve_udp] if name == "n1" else [serve_registers]:
    threading.Thread(target=server, daemon=True).start()
time.sleep(0.3)
if name == "n2" and mode != "idle":
    globals()[mode]()
time.sleep(999)
