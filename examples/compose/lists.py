"""A store for lists of numbers, split into three roles. Each request and response is one line of JSON.

A gateway gets a ticket from the sequencer for each append. The store applies a ticket once, so the gateway can retry.
"""

import json
import os
import socket
import socketserver
import sys
import threading
from pathlib import Path
from typing import Any, Callable

PORT = 7000


def ask(host: str, request: Any) -> Any:
    with socket.create_connection((host, PORT), timeout=0.4) as connection:
        connection.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(connection.makefile().readline())


class Log:
    """A file with one record per line."""

    def __init__(self, name: str, syncs: bool) -> None:
        Path(name).touch()
        self.syncs = syncs
        self.lock = threading.Lock()
        # A crash may have torn the last line.
        lines = Path(name).read_bytes().split(b"\0")[0].split(b"\n")[:-1]
        self.records = [json.loads(line) for line in lines]
        # After a failed fsync, only bytes that are written again become durable.
        Path("new").write_bytes(b"".join(line + b"\n" for line in lines))
        self.descriptor = os.open("new", os.O_WRONLY | os.O_APPEND)
        os.fsync(self.descriptor)
        os.rename("new", name)
        os.fsync(os.open(".", os.O_RDONLY))

    def add(self, record: Any) -> None:
        line = json.dumps(record).encode() + b"\n"
        try:
            if os.write(self.descriptor, line) < len(line):
                raise OSError("short write")
            if self.syncs:
                os.fsync(self.descriptor)
        except OSError as error:
            print(error, flush=True)
            os._exit(1)
        self.records.append(record)


def gateway() -> Callable[[Any], Any]:
    def answer(request: Any) -> Any:
        if "value" in request:
            request["ticket"] = ask("sequencer", None)
        try:
            return ask("store", request)
        except (OSError, ValueError):
            return ask("store", request)

    return answer


def sequencer() -> Callable[[Any], Any]:
    # The bug: after a power loss, tickets are reused, and the store mistakes new appends for duplicates.
    log = Log("tickets", syncs=bool(os.environ.get("FIXED")))

    def answer(_request: Any) -> Any:
        with log.lock:
            log.add("taken")
            return len(log.records)

    return answer


def store() -> Callable[[Any], Any]:
    log = Log("appends", syncs=True)

    def answer(request: Any) -> Any:
        with log.lock:
            if "value" not in request:
                return [one["value"] for one in log.records if one["key"] == request["key"]]
            if all(one["ticket"] != request["ticket"] for one in log.records):
                log.add(request)
            return None

    return answer


def serve(answer: Callable[[Any], Any]) -> None:
    class Handler(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            try:
                self.wfile.write(json.dumps(answer(json.loads(self.rfile.readline()))).encode() + b"\n")
            except (OSError, ValueError) as error:
                print("no response:", error, flush=True)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = True
        request_queue_size = 128

    Server(("", PORT), Handler).serve_forever()


if __name__ == "__main__":
    serve({"gateway": gateway, "sequencer": sequencer, "store": store}[sys.argv[1]]())
