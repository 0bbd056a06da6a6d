"""A list store whose leader waits for one follower: quorum.py NAME BUG

n1 leads first. n2 takes over after 300 ms of silence, without asking anybody for the writes that it has missed.

local-reads   the leader answers reads without waiting; it refuses some requests, so that clients visit both leaders
acknowledges  a deposed leader acknowledges its pending writes
rejects       a deposed leader reports its pending writes as failed
stalls        followers refuse every request after the twentieth
"""

import contextlib
import json
import select
import socket
import sys
import time
from typing import Any

NAME, BUG = sys.argv[1:3]
PEERS = [(socket.gethostbyname(name), 81) for name in ("n1", "n2", "n3") if name != NAME]


class Server:
    def __init__(self) -> None:
        self.lists: dict[str, list[int]] = {}
        self.pending: dict[int, tuple[socket.socket, str, str]] = {}
        self.requests = 0
        self.term = 0
        self.leads = False
        self.deadline = 0.0
        self.peers = socket.socket(type=socket.SOCK_DGRAM)
        self.peers.bind(("0.0.0.0", 81))
        self.listener = socket.create_server(("0.0.0.0", 80))

    def broadcast(self, **fields: object) -> None:
        for peer in PEERS:
            self.peers.sendto(json.dumps({"term": self.term, **fields}).encode(), peer)

    def apply(self, key: str, value: str) -> list[int]:
        if value:
            self.lists.setdefault(key, []).append(int(value))
        return self.lists.get(key, [])

    def respond(self, client: socket.socket, status: int, elements: list[int]) -> None:
        with client, contextlib.suppress(OSError):
            client.sendall(f"HTTP/1.0 {status} -\r\n\r\n{json.dumps(elements)}".encode())

    def on_timeout(self) -> None:
        if (NAME, self.term) in (("n1", 0), ("n2", 1)):
            self.term += 1
            self.leads = True
            print(f"became leader in term {self.term}")
        if self.leads:
            self.broadcast(type="heartbeat")
        self.deadline = time.monotonic() + 0.05

    def step_down(self) -> None:
        print("stepping down")
        self.leads = False
        for client, _, value in self.pending.values():
            self.respond(client, {"acknowledges": 200, "rejects": 503}.get(BUG, 500) if value else 503, [])
        self.pending.clear()

    def on_peer(self, message: dict[str, Any], sender: tuple[str, int]) -> None:
        if message["term"] < self.term or message["type"] == "busy":
            return
        if message["type"] == "ok":
            if message["id"] in self.pending:
                client, key, value = self.pending.pop(message["id"])
                self.respond(client, 200, self.apply(key, value))
            return
        if self.leads:
            self.step_down()
        self.term = message["term"]
        self.deadline = time.monotonic() + 0.3
        if message["type"] == "request":
            self.apply(message["key"], message["value"])
            reply = "busy" if BUG == "stalls" and message["id"] > 20 else "ok"
            self.peers.sendto(json.dumps({"type": reply, "term": self.term, "id": message["id"]}).encode(), sender)

    def on_client(self, client: socket.socket) -> None:
        words = client.recv(9999).decode().split()
        if not words or not self.leads:
            self.respond(client, 503, [])
            return
        _, key, value = (words[1] + "/").split("/")[:3]
        self.requests += 1
        if BUG == "local-reads" and (value and self.pending or self.term == 2 and self.requests % 4 == 0):
            self.respond(client, 503, [])
        elif BUG == "local-reads" and not value:
            self.respond(client, 200, self.apply(key, value))
        else:
            self.pending[self.requests] = (client, key, value)
            self.broadcast(type="request", id=self.requests, key=key, value=value)

    def serve(self) -> None:
        while True:
            ready = select.select([self.peers, self.listener], [], [], max(0, self.deadline - time.monotonic()))[0]
            if self.peers in ready:
                data, sender = self.peers.recvfrom(9999)
                self.on_peer(json.loads(data), sender)
            elif ready:
                self.on_client(self.listener.accept()[0])
            if time.monotonic() >= self.deadline:
                self.on_timeout()


Server().serve()
