"""A job queue and its worker. `deployed.py queue` serves clients, and `deployed.py worker MODE` pays each order.

The worker acknowledges a job after it is done, so crashes lose nothing. MODE says what it does at its stop signal.
"""

import ctypes
import json
import os
import signal
import socket
import sys
import time
from contextlib import suppress


def read_log() -> list[list[str]]:
    with open("log") as log:
        return [line.split()[:2] for line in log if line.endswith(" .\n")]


def serve_queue() -> None:
    log, listener = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND), socket.create_server(("", 80))
    while True:
        with suppress(OSError, ValueError), listener.accept()[0] as peer:
            peer.settimeout(0.2)
            _, verb, order = peer.recv(4096).decode().partition(" ")[2].partition(" ")[0].split("/")
            is_write = order != ""
            if is_write:
                os.write(log, f"\n{verb} {order} .\n".encode())
            os.fsync(log)
            entries = read_log()
            if verb == "next":
                finished = {order for verb, order in entries if verb != "add"}
                body = [int(order) for _, order in entries if order not in finished][:1]
            else:
                body = [int(order) for verb, order in entries if verb == "paid" and not is_write]
            peer.sendall(f"HTTP/1.0 200 OK\r\n\r\n{json.dumps(body)}".encode())


def ask(path: str) -> list[int]:
    with socket.create_connection(("queue", 80), timeout=1) as peer:
        peer.sendall(f"GET /{path} HTTP/1.0\r\n\r\n".encode())
        return list(json.loads(peer.makefile().read().split("\n")[-1]))


def work(mode: str) -> None:
    jobs: list[int] = []

    def shut_down(number: int, _frame: object) -> None:
        print(f"got {signal.Signals(number).name}", flush=True)
        if mode == "crashes":
            ctypes.string_at(0)
        if mode == "drops" and jobs:
            ask(f"cancel/{jobs[0]}")
        if mode != "ignores":
            os._exit(143)

    for number in signal.SIGTERM, signal.SIGUSR1:
        signal.signal(number, shut_down)
    print("started", flush=True)
    while True:
        with suppress(OSError, ValueError):
            jobs[:] = ask("next/")
            for job in jobs:
                time.sleep(0.04)
                ask(f"paid/{job}")
        time.sleep(0 if jobs else 0.5)
        jobs.clear()


if sys.argv[1] == "queue":
    serve_queue()
else:
    work(sys.argv[2])
