"""Behavior that depends on the kernel's randomness or on real time. `runtimes.py CASE` prints what it observes."""

import errno
import os
import select
import socket
import struct
import sys
import threading
import time


def observe(*words: object) -> None:
    os.write(1, f"observed: {' '.join(map(str, words))}\n".encode())


def calibration() -> None:
    # A float keeps the count out of sight of the tracer.
    count = 10.0
    while count < 1e9:
        start, done = time.monotonic(), 0.0
        while done < count:
            done += 1
        if time.monotonic() - start > 0.001:
            return observe(count)
        count *= 2


def burst() -> None:
    for host in ["127.0.0.1", "127.0.0.9", "n1", "::1"]:
        listener = socket.create_server((host, 7000), family=socket.AF_INET6 if ":" in host else socket.AF_INET)
        sender, receiver = socket.create_connection((host, 7000)), listener.accept()[0]
        # The kernel starts to delay ACKs once a connection looks interactive.
        for source, sink in [(sender, receiver), (receiver, sender)] * 30:
            source.send(b"x")
            sink.recv(1)
        for _ in range(100):
            sender.send(b"x")
        observe(len(receiver.recv(1000)))
        listener.close()


def shared_socket(family: int, kind: int) -> socket.socket:
    shared = socket.socket(family, kind)
    shared.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
    return shared


def shared_port() -> None:
    for family, host in [(socket.AF_INET, "127.0.0.1"), (socket.AF_INET6, "::1")]:
        for kind in [socket.SOCK_STREAM, socket.SOCK_DGRAM]:
            group = [shared_socket(family, kind) for _ in range(4)]
            for member in group:
                member.bind((host, 7000))
                if kind == socket.SOCK_STREAM:
                    member.listen()
            for _ in range(2):
                observe("".join(str(reached(group, host)) for _ in range(20)))
                group.pop(0).close()


def reached(group: list[socket.socket], host: str) -> int:
    with socket.socket(group[0].family, group[0].type) as sender:
        sender.connect((host, 7000))
        sender.send(b"x")
        [receiver] = select.select(group, [], [])[0]
        if receiver.type == socket.SOCK_STREAM:
            receiver.accept()[0].close()
        else:
            receiver.recv(1)
        return group.index(receiver)


def workers() -> None:
    """Serves HTTP from listeners whose descriptors are not in the order in which they began to listen."""
    group = [shared_socket(socket.AF_INET, socket.SOCK_STREAM) for _ in range(4)]
    for member in reversed(group):
        member.bind(("", 80))
        member.listen()
    values: dict[str, str] = {}
    while True:
        listener = select.select(group, [], [])[0][0]
        with listener.accept()[0] as connection:
            key, _, value = connection.recv(999).decode().split()[1][1:].partition("/")
            if value:
                values[key] = value
            time.sleep(group.index(listener) / 500)
            connection.sendall(f"HTTP/1.0 {200 if key in values else 404} -\r\n\r\n{values.get(key, '')}".encode())


def interfaces() -> None:
    get_link, get_address, dump_request, done = 18, 22, 0x301, 3
    with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW) as kernel:
        for request in [get_link, get_address]:
            kernel.send(struct.pack("IHHIII", 20, request, dump_request, 1, 0, 0))
            while (reply := kernel.recv(1 << 15))[4] != done:
                observe(reply.hex())


def keepalive() -> None:
    """Opens three idle connections from n1 to n2. One enables keepalive on n1, and one inherits it on n2."""
    def with_timeout(is_enabled: bool) -> socket.socket:
        new = socket.socket()
        new.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, is_enabled)
        assert new.getsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE) == is_enabled
        for option, value in [(socket.TCP_KEEPIDLE, 1), (socket.TCP_KEEPINTVL, 1), (socket.TCP_KEEPCNT, 2)]:
            new.setsockopt(socket.IPPROTO_TCP, option, value)
        return new

    def wait(name: str, connection: socket.socket) -> None:
        try:
            connection.recv(1)
        except OSError as error:
            if error.errno == errno.ETIMEDOUT:
                observe(name, "timed out")

    def open_end(port: int, name: str) -> None:
        if socket.gethostname() == "n1":
            while (connection := with_timeout(name == "opener")).connect_ex(("n2", port)):
                time.sleep(0.01)
            wait(name, connection)
        else:
            listener = with_timeout(name == "acceptor")
            listener.bind(("", port))
            listener.listen()
            wait(name, listener.accept()[0])

    for end in enumerate(["opener", "acceptor", "neither"], 7000):
        threading.Thread(target=open_end, args=end).start()


globals()[sys.argv[1]]()
time.sleep(600)
