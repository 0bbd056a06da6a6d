"""Calls etcd's JSON API over plain sockets, because clients start often and http.client is slow to import."""

import json
import socket
from binascii import b2a_base64
from collections.abc import Iterator
from typing import Any


def encode(text: object) -> str:
    return b2a_base64(str(text).encode(), newline=False).decode()


def answers(host: str, path: str, timeout: float, body: object) -> Iterator[Any]:
    """Yields the server's responses to one request. Any failure raises OSError or ValueError."""
    text = json.dumps(body)
    with socket.socket() as connection:
        connection.settimeout(timeout)
        connection.connect((host, 2379))
        connection.sendall(f"POST /v3/{path} HTTP/1.0\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())
        with connection.makefile("rb") as lines:
            while lines.readline().strip():
                pass
            while "error" not in (answer := json.loads(lines.readline())):
                yield answer
    raise OSError(answer["error"])


def call(host: str, path: str, timeout: float = 1, **body: object) -> Any:
    return next(answers(host, path, timeout, body))
