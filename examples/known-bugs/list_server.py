"""Serves the lists of an embedded store over HTTP, one request at a time. An error of the store ends the process."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from contextlib import suppress


def read_head(connection: socket.socket) -> str:
    head = b""
    while b"\r\n\r\n" not in head:
        if not (piece := connection.recv(4096)):
            raise ConnectionError("the request is incomplete")
        head += piece
    return head.decode()


def serve(append: Callable[[str, int], object], read: Callable[[str], list[int]], maintain: Callable[[], object]) -> None:
    """Answers PUT /KEY?ELEMENT, GET /KEY and POST / with the three functions."""
    listener = socket.create_server(("", 8080))
    while True:
        with listener.accept()[0] as connection:
            connection.settimeout(0.1)
            try:
                method, path, _ = read_head(connection).split(" ", 2)
            except (OSError, ValueError):
                continue
            key, _, element = path[1:].partition("?")
            elements = []
            try:
                if method == "PUT":
                    append(key, int(element))
                elif method == "GET":
                    elements = read(key)
                else:
                    maintain()
            except Exception as error:  # noqa: BLE001
                print(repr(error), flush=True)
                os._exit(1)
            body = str(elements)
            with suppress(OSError):
                connection.sendall(f"HTTP/1.0 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
