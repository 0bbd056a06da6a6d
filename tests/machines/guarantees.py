"""An in-memory server with versions, watches, leases and queues. The argument is a planted bug's name, or `correct`."""

import json
import socket
import sys
import time
from collections import defaultdict
from itertools import count

BUG = sys.argv[1]
numbers = count(1)
entries, leases, events, queues = {}, {}, defaultdict(list), defaultdict(dict)


def strikes(bug):
    return bug == BUG and next(numbers) % 3 == 0


def put(key, value):
    revision = next(numbers)
    entries[key] = [value, revision + strikes("applies-twice")]
    if not strikes("drops-event"):
        events[key].append([revision, value])
    return revision


def get(key):
    return entries.get(key)


def remove(key):
    return key in entries if strikes("keeps-removed") else entries.pop(key, None) is not None


def watch(key, after):
    after -= strikes("repeats-event")
    return [event for event in events[key] if event[0] > after][:5]


def holder_of(key):
    holder, end = leases.get(key, (None, 0))
    return holder if time.monotonic() < end else None


def acquire(key, holder, seconds):
    if holder_of(key):
        return False
    leases[key] = holder, time.monotonic() + seconds
    return 1 if BUG == "keeps-token" else next(numbers)


def renew(key, holder, seconds):
    if holder_of(key) != holder:
        return False
    leases[key] = holder, time.monotonic() + (seconds / 1000 if BUG == "renews-milliseconds" else seconds)
    return True


def release(key, holder):
    if holder_of(key) == holder:
        del leases[key]


def enqueue(key, message):
    queues[key][message] = 0


def receive(key):
    for message, visible in queues[key].items():
        if visible <= time.monotonic():
            queues[key][message] = time.monotonic() + (1e9 if BUG == "delivers-once" else 1)
            return message, message
    return None


def ack(key, receipt):
    if not strikes("forgets-ack"):
        queues[key].pop(receipt, None)
    return True


def write(key, value):
    entries[key] = value + 100_000 * strikes("garbles")


def read(key):
    return entries.get(key)


listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as connection, connection.makefile() as lines:
        if line := lines.readline():
            function, *arguments = json.loads(line)
            connection.sendall(json.dumps(globals()[function](*arguments)).encode())
