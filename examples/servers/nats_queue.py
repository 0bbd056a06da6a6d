"""Queues built on a NATS JetStream stream, with one durable pull consumer per queue."""

from __future__ import annotations

import asyncio
import sys
from typing import Any

import nats
from squall_client import QueueClient

wait = asyncio.new_event_loop().run_until_complete


class Consumers(QueueClient):
    def connect(self) -> Any:
        return wait(nats.connect(sys.argv[1], allow_reconnect=False))

    def close(self) -> None:
        wait(self.connection.close())

    def enqueue(self, key: str, message: int | str) -> None:
        wait(self.connection.jetstream(timeout=0.8).publish(f"queues.{key}", str(message).encode()))

    def receive(self, key: str) -> tuple[bytes, str] | None:
        # Each request has its own inbox, so a late delivery cannot be taken for the response to a later request.
        subject = f"$JS.API.CONSUMER.MSG.NEXT.queues.{key}"
        response = wait(self.connection.request(subject, b'{"batch":1,"no_wait":true}', 0.4, old_style=True))
        if response.reply:
            return response.data, response.reply
        if response.headers["Status"] == "404":
            return None
        raise OSError(response.headers)

    def ack(self, key: str, receipt: str) -> bool:
        """Reports no confirmation, so Squall checks at-least-once delivery."""
        wait(self.connection.request(receipt, b"+ACK", 0.4))
        return False


if sys.argv[2:] == ["create"]:
    jetstream = Consumers().connect().jetstream(timeout=1)
    wait(jetstream.add_stream(name="queues", subjects=["queues.*"], num_replicas=3))
    for name in ("k0", "k1", "ping"):
        wait(jetstream.add_consumer("queues", durable_name=name, filter_subject=f"queues.{name}"))
else:
    Consumers().serve()
