"""Stores sets in a NATS JetStream stream. Each element is a message with its own subject."""

import asyncio
import sys
from typing import Any

import nats
from squall_client import Client

wait = asyncio.new_event_loop().run_until_complete


class Stream(Client):
    def connect(self) -> Any:
        return wait(nats.connect(sys.argv[1], allow_reconnect=False)).jetstream(timeout=1)

    def add(self, key: str, element: int) -> None:
        wait(self.connection.publish(f"sets.{key}.{element}"))

    def read_set(self, key: str) -> list[str]:
        # A lagging replica may respond, so require the response to include a freshly published message.
        newest = wait(self.connection.publish("sets.read")).seq
        state = wait(self.connection.stream_info("sets", f"sets.{key}.*")).state
        if state.last_seq < newest:
            raise TimeoutError("the replica lags")
        return [subject.split(".")[2] for subject in state.subjects or []]


if sys.argv[2:] == ["create"]:
    wait(Stream().connect().add_stream(name="sets", subjects=["sets.>"], num_replicas=3))
else:
    Stream().serve()
