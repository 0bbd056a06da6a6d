"""A register store that compacts its log after 500 writes. Usage: aging.py [FLAW...]"""

import itertools
import os
import queue
import socket
import sys
import threading
import time

flaws = sys.argv[1:]
WRITES_PER_LOG = float("inf") if "never-compacts" in flaws else 500
PADDING = " " * 80 if "keeps-torn-tail" in flaws else ""
compactions = itertools.count(1)


def sync(path):
    file = os.open(path, os.O_RDONLY)
    os.fsync(file)
    os.close(file)


def store(path, text, mode="w"):
    try:
        with open(path, mode) as file:
            file.write(text)
    except OSError:
        if f"unchecked-{path}" not in flaws:
            raise
    if f"unsynced-{path}" not in flaws:
        sync(path)


def read(path):
    if not os.path.exists(path):
        return ""
    with open(path) as file:
        return file.read()


def compact():
    rows = [f"{key} {value}\n" for key, value in data.items()]
    if "omits-one-key" in flaws and writes >= WRITES_PER_LOG:
        del rows[-12]
    store("table.new", "".join(rows))
    if "drops-log-early" in flaws and writes >= WRITES_PER_LOG:
        store("log.1", "")
    os.rename("table.new", "table")
    sync(".")
    store("log.1", "")
    sync(".")


def merge():
    """Rewrites the table after every fourth compaction, without an fsync."""
    if "unsynced-merge" in flaws and next(compactions) % 4 == 0:
        with open("merged", "w") as file:
            file.write(read("table"))
        os.remove("table")
        os.rename("merged", "table")
        sync(".")


def read_request(client):
    request = b""
    while b"\r\n\r\n" not in request and (piece := client.recv(4096)):
        request += piece
    return request.decode()


def accept():
    """Accepts connections at once, because one that waits prevents a snapshot."""
    while True:
        clients.put(listener.accept()[0])


def execute(path):
    global writes
    key, _, value = path.strip("/").partition("/")
    if key == "compact":
        time.sleep(3)
        store("vacuum", "")
        os.remove("vacuum")
    elif value:
        store("log.1", f"{key} {value}{PADDING}\n", "a")
        data[key] = value
        writes += 1
        if writes >= WRITES_PER_LOG:
            compact()
            merge()
            writes = 0
        if "exits" in flaws and writes == 5:
            sys.exit(f"Fatal: table #{int(value) % 2} is full")
    return data.get(key)


if "fragile-boot" in flaws and not os.path.exists("table"):
    os.mkdir("first")
if "fragile-cleanup" in flaws and os.path.exists("table.new"):
    os.mkdir("trash")
    os.rmdir("trash")
if "slow-start" in flaws:
    time.sleep(12)
lines = (read("table") + read("log.1")).splitlines(keepends=True)
data = dict(line.split() for line in lines if line.endswith("\n") and "\0" not in line)
writes = 0
if "keeps-torn-tail" in flaws and os.path.exists("table"):
    store("log.1", "", "a")
else:
    compact()
listener = socket.create_server(("", 80))
clients = queue.SimpleQueue()
threading.Thread(target=accept, daemon=True).start()
while True:
    with clients.get() as client:
        try:
            body = execute(read_request(client).split()[1])
            client.sendall(f"HTTP/1.0 {200 if body else 404} x\r\n\r\n{body or ''}".encode())
        except (ConnectionError, IndexError):
            pass
