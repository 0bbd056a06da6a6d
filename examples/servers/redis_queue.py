"""Queues built on Redis streams. A message not acknowledged within a second is redelivered to another client."""

from __future__ import annotations

import sys
from typing import Any

from redis import Redis
from squall_client import QueueClient


class Streams(QueueClient):
    def connect(self) -> Any:
        return Redis(sys.argv[1], socket_timeout=0.4, retry=None, single_connection_client=True)

    def enqueue(self, key: str, message: int | str) -> None:
        self.connection.xadd(key, {"message": message})

    def receive(self, key: str) -> tuple[bytes, bytes] | None:
        entries = self.connection.xautoclaim(key, "workers", "client", 1000, count=1)[1]
        if not entries:
            entries = dict(self.connection.xreadgroup("workers", "client", {key: ">"}, count=1)).get(key.encode())
        if not entries:
            return None
        receipt, fields = entries[0]
        return fields[b"message"], receipt

    def ack(self, key: str, receipt: bytes) -> bool:
        return bool(self.connection.xack(key, "workers", receipt))


Streams().serve()
