"""Calls etcd's JSON API over plain sockets, because clients start often and http.client is slow to import."""

import json
import socket
from binascii import b2a_base64
from collections.abc import Iterator
from typing import Any


def encode(text: object) -> str:
    return b2a_base64(str(text).encode(), newline=False).decode()


def send(connection: socket.socket, host: str, path: str, timeout: float, body: object) -> None:
    text = json.dumps(body)
    connection.settimeout(timeout)
    connection.connect((host, 2379))
    connection.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def batches(host: str, path: str, timeout: float, body: object) -> Iterator[list[Any]]:
    """Yields the responses that have arrived so far. After a timeout, it yields none and keeps the stream open."""
    with socket.socket() as connection:
        send(connection, host, path, timeout, body)
        incomplete = b""
        while True:
            try:
                received = connection.recv(1 << 16)
            except TimeoutError:
                yield []
                continue
            if not received:
                raise ConnectionError("the server closed the stream")
            *lines, incomplete = (incomplete + received).split(b"\n")
            yield [json.loads(line) for line in lines if line.startswith(b"{")]


def answers(host: str, path: str, timeout: float, body: object) -> Iterator[Any]:
    """Yields the server's responses to one request. Any failure raises OSError or ValueError."""
    with socket.socket() as connection:
        send(connection, host, path, timeout, body)
        with connection.makefile("rb") as lines:
            while lines.readline().strip():
                pass
            while "error" not in (answer := json.loads(lines.readline())):
                yield answer
    raise OSError(answer["error"])


def call(host: str, path: str, timeout: float = 1, **body: object) -> Any:
    return next(answers(host, path, timeout, body))
