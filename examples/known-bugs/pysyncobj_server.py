"""An HTTP register store built on PySyncObj. All operations, including reads, go through the log."""

import re
import socket
import sys
from contextlib import suppress
from functools import partial

from pysyncobj import SyncObj, SyncObjConf, replicated


class Registers(SyncObj):  # type: ignore[misc]  # the library has no types
    def __init__(self, name: str, names: list[str]) -> None:
        others = [f"{other}:4321" for other in names if other != name]
        super().__init__(f"{name}:4321", others, SyncObjConf(journalFile="journal", connectionRetryTime=0.5, useFork=False))
        self.values: dict[str, str] = {}

    @replicated  # type: ignore[untyped-decorator]
    def execute(self, method: str, path: str, value: str) -> tuple[int, str]:
        key, is_conditional, expected = path.partition("?")
        old = self.values.get(key, "")
        if method == "GET":
            return (200 if old else 404), old
        if is_conditional and old != expected:
            return 412, ""
        self.values[key] = value
        return 200, ""


def read_request(connection: socket.socket) -> tuple[str, str, str]:
    """Returns the method, the path and the body."""
    received = b""
    while piece := connection.recv(4096):
        received += piece
        head, separator, body = received.partition(b"\r\n\r\n")
        length = re.search(rb"(?i)content-length: *(\d+)", head)
        if separator and len(body) >= (int(length[1]) if length else 0):
            method, path = head.decode().split()[:2]
            return method, path, body.decode()
    raise ConnectionError("the request is incomplete")


def answer(connection: socket.socket, result: tuple[int, str], error: int) -> None:
    status, body = (503, f"error {error}") if error else result
    with connection, suppress(OSError):
        connection.sendall(f"HTTP/1.0 {status} -\r\n\r\n{body}".encode())


registers = Registers(sys.argv[1], sys.argv[2:])
listener = socket.create_server(("", 8080))
while True:
    connection, _ = listener.accept()
    with suppress(OSError):
        registers.execute(*read_request(connection), callback=partial(answer, connection))
