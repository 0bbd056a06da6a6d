"""An in-memory server with versions, watches, leases and queues. The argument is a planted bug's name, or `correct`."""

import json
import socket
import sys
import time
from collections import defaultdict
from itertools import count

BUG = sys.argv[1]
REDELIVERY_S = {"delivers-once": 1e9, "redelivers-after-30s": 30}.get(BUG, 1)
numbers = count(1)
entries, leases, events, queues = {}, {}, defaultdict(list), defaultdict(dict)
watches, first_deliveries, key_revisions = [], {}, defaultdict(lambda: count(1))


def strikes(bug):
    return bug == BUG and next(numbers) % 3 == 0


def next_revision(key):
    return next(key_revisions[key] if BUG == "counts-per-key" else numbers)


def stored(value):
    return value[:4096] if BUG == "truncates" and isinstance(value, str) else value


def put(key, value):
    revision = next_revision(key)
    entries[key] = [stored(value), revision + strikes("applies-twice")]
    if not strikes("drops-event"):
        events[key].append([revision, value])
    return revision


def get(key):
    return entries.get(key)


def remove(key):
    if key not in entries or strikes("keeps-removed"):
        return key in entries
    del entries[key]
    revision = next_revision(key) + (BUG == "reuses-removal-revision")
    if BUG != "drops-removal":
        events[key].append([revision, None])
    return True, revision


def watch(key, after):
    after -= strikes("repeats-event")
    return [event for event in events[key] if event[0] > after][:5]


def create_watch(key, after):
    watches.append((key, after))
    return len(watches) - 1


def next_events(number):
    key, after = watches[number]
    if found := watch(key, after):
        watches[number] = key, found[-1][0] + (5 if BUG == "open-watch-skips" else 0)
    return found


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
            queues[key][message] = time.monotonic() + REDELIVERY_S
            first_deliveries.setdefault(message, time.monotonic())
            return stored(message), message
    return None


def ack(key, receipt):
    is_late = 0.2 < time.monotonic() - first_deliveries[receipt] < REDELIVERY_S
    if not strikes("forgets-ack") and not (is_late and BUG == "forgets-late-ack"):
        queues[key].pop(receipt, None)
    return True


def write(key, value):
    entries[key] = value + 100_000 if strikes("garbles") else stored(value)


def cas(key, old, new):
    if entries.get(key) != old:
        return False
    write(key, new)
    return True


def read(key):
    return entries.get(key)


listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as connection, connection.makefile() as lines:
        if line := lines.readline():
            function, *arguments = json.loads(line)
            connection.sendall(json.dumps(globals()[function](*arguments)).encode())
