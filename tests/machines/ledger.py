"""A register store whose leader, n1, ships its log to its followers and waits for one: ledger.py NAME FLAW NAMES...

Followers reject every request, except for a read of /local/KEY. n1 begins a new term whenever it starts.

no-sync      n1 does not fsync its log
skips        n3 stores every third entry, but does not apply it until it restarts
omits        n3 does not apply ten early entries until it restarts, and serves reads itself once its log is a second old
mute         n3 never answers a local read
needs-all    once n1 has restarted or is two seconds old, it waits for both followers
needs-all-always  n1 waits for both followers from the start
waits        n1 waits for both followers only until it is two seconds old
usurper      n2 announces that it leads term 1
raises       n2 dies of an exception at its fifth entry, and survives it after a restart
storms       n3 forgets its values after a second, and begins endless exchanges with n1
echoes       n3 begins such exchanges when it restarts
counts       the same, but each message has a higher number than the last
murmurs      like echoes, but they end after 600 ms
alarms       n1 waits for both followers, and has endless exchanges with n2 while it waits
shouts       n1 waits for both followers, and sends n2 five messages per millisecond while it waits
forgets      n1 finds no value, and n3 begins endless exchanges after a second
read-only    n1 refuses all writes after its fifth, until it restarts
two-streams  each entry is also announced on stderr and then on stdout, and SIGTERM cuts such a line short
fussy        a server refuses to start again once an fsync has failed
"""

import contextlib
import json
import os
import select
import signal
import socket
import sys
import time

NAME, FLAW, *NAMES = sys.argv[1:]
FOLLOWERS = NAMES[1:]
BATCH = 40


class Server:
    def __init__(self):
        self.file = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
        self.log = [line.split() for line in os.pread(self.file, 1 << 24, 0).decode().split("\n")[:-1]]
        self.values = dict(self.log)
        self.recovered = len(self.log)
        self.lengths = dict.fromkeys(FOLLOWERS, 0)
        self.pending = []
        self.unanswered = []
        self.appended_time = time.monotonic()
        self.peers = socket.socket(type=socket.SOCK_DGRAM)
        self.peers.bind(("0.0.0.0", 81))
        self.listener = socket.create_server(("0.0.0.0", 80), backlog=999)
        self.storm_time = time.monotonic() + 1 if NAME == "n3" and FLAW in ("storms", "forgets") else None
        with open("terms", "a+") as terms:
            os.write(terms.fileno(), b".")
            os.fsync(terms.fileno())
            os.fsync(os.open(".", os.O_RDONLY))
        os.fsync(self.file)
        has_restarted = os.path.getsize("terms") > 1
        if NAME == "n3" and FLAW in ("echoes", "counts", "murmurs") and has_restarted:
            self.storm_time = time.monotonic()
        self.alarms = 0
        self.echoes_until = time.monotonic() + 0.6 if (NAME, FLAW) == ("n3", "murmurs") else float("inf")
        if os.path.exists("damaged"):
            sys.exit("restore this server from a backup")
        self.old_from = time.monotonic() + 2 if os.path.getsize("terms") == 1 else 0
        if NAME == "n1" or (NAME, FLAW) == ("n2", "usurper"):
            print(f"{time.time():.3f} became leader in term {os.path.getsize('terms')}")

    def send(self, name, **fields):
        self.peers.sendto(json.dumps({"name": NAME, **fields}).encode(), (socket.gethostbyname(name), 81))

    def append(self, entries):
        self.appended_time = time.monotonic()
        for key, value in entries:
            self.log.append([key, value])
            print(f"entry {len(self.log)} is {value}")
            if FLAW == "two-streams":
                os.write(2, f"count {2 * len(self.log) + 10}\n".encode())
                os.write(1, f"count {2 * len(self.log) + 11}\n".encode())
            is_dropped = {"skips": len(self.log) % 3 == 0, "omits": 10 <= len(self.log) < 20}.get(FLAW)
            if (NAME != "n3" or not is_dropped) and FLAW != "forgets":
                self.values[key] = value
        os.write(self.file, "".join(f"{key} {value}\n" for key, value in entries).encode())
        if (NAME, FLAW) != ("n1", "no-sync"):
            self.sync()
        if (NAME, FLAW) == ("n2", "raises") and self.recovered < 5 <= len(self.log):
            raise LookupError("no fifth entry")

    def sync(self):
        try:
            os.fsync(self.file)
        except OSError:
            if FLAW == "fussy":
                os.close(os.open("damaged", os.O_CREAT))
                os.sync()
            raise

    def ship(self, name):
        self.send(name, start=self.lengths[name], entries=self.log[self.lengths[name] :][:BATCH])

    def on_peer(self, message):
        name = message["name"]
        if "echo" in message:
            if time.monotonic() < self.echoes_until and ((NAME, FLAW) != ("n1", "alarms") or self.pending):
                self.send(name, echo=message["echo"] + 1 if FLAW == "counts" else True)
        elif "length" in message:
            has_grown, self.lengths[name] = message["length"] > self.lengths[name], message["length"]
            if has_grown and message["length"] < len(self.log):
                self.ship(name)
        else:
            if message["start"] <= len(self.log) < message["start"] + len(message["entries"]):
                self.append(message["entries"][len(self.log) - message["start"] :])
            self.send(name, length=len(self.log))

    def on_client(self, client):
        words = []
        with contextlib.suppress(ConnectionError):
            words = client.recv(9999).decode().split()
        _, key, value = (words[1] + "/").split("/")[:3] if words else ("", "", "")
        if key == "local" and (NAME, FLAW) == ("n3", "mute"):
            self.unanswered.append(client)
        elif key == "local":
            respond(client, 200 if value in self.values else 404, self.values.get(value, ""))
        elif (NAME, FLAW) == ("n3", "omits") and not value and time.monotonic() > self.appended_time + 1:
            respond(client, 200 if key in self.values else 404, self.values.get(key, ""))
        elif NAME != "n1" or not key or (FLAW == "read-only" and value and len(self.log) >= self.recovered + 5):
            respond(client, 503, "")
        elif value:
            self.append([(key, value)])
            self.pending.append((len(self.log), client, 200, ""))
            for name in FOLLOWERS:
                self.ship(name)
        else:
            self.pending.append((len(self.log), client, 200 if key in self.values else 404, self.values.get(key, "")))

    def serve(self):
        deadline = 0.0
        while True:
            ready = select.select([self.peers, self.listener], [], [], 0.1)[0]
            if self.peers in ready:
                self.on_peer(json.loads(self.peers.recv(65000)))
            if self.listener in ready:
                self.on_client(self.listener.accept()[0])
            is_old = time.monotonic() > self.old_from
            needs_all = FLAW in ("needs-all-always", "alarms", "shouts") or {"needs-all": is_old, "waits": not is_old}.get(FLAW)
            choose = min if needs_all else max
            while self.pending and self.pending[0][0] <= choose(self.lengths.values(), default=len(self.log)):
                respond(*self.pending.pop(0)[1:])
            if time.monotonic() >= deadline:
                deadline = time.monotonic() + 0.1
                for name in FOLLOWERS:
                    if NAME == "n1" and self.lengths[name] < len(self.log):
                        self.ship(name)
                is_stuck = self.pending and time.monotonic() > self.appended_time + 0.05
                while FLAW == "alarms" and is_stuck and self.alarms < 8:
                    self.alarms += 1
                    self.send("n2", echo=True)
                if FLAW == "shouts" and self.pending:
                    unused_port = (socket.gethostbyname("n2"), 82)
                    for _ in range(500):
                        self.peers.sendto(b"hurry", unused_port)
            if self.storm_time and time.monotonic() > self.storm_time:
                self.storm_time = None
                if FLAW == "storms":
                    self.values.clear()
                for number in range(30):
                    self.send("n1", echo=number * 10**6 if FLAW == "counts" else True)


def respond(client, status, body):
    with client, contextlib.suppress(OSError):
        client.sendall(f"HTTP/1.0 {status} -\r\n\r\n{body}".encode())


def cut_line(*_):
    os.write(1, b"count 1")
    os._exit(0)


if FLAW == "two-streams":
    signal.signal(signal.SIGTERM, cut_line)
Server().serve()
