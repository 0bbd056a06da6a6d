"""Stores lists in a NATS JetStream stream. Each operation publishes a list only if the latest version is unchanged."""

import asyncio
import json
import sys
from typing import Any

import nats
from nats.js.errors import NotFoundError
from squall_client import Client

WRONG_SEQUENCE = (10071, 10164)
wait = asyncio.new_event_loop().run_until_complete


class Lists(Client):
    def connect(self) -> Any:
        return wait(nats.connect(sys.argv[1], allow_reconnect=False)).jetstream(timeout=1)

    def append(self, key: str, element: int) -> None:
        self.update(key, [element])

    def read_list(self, key: str) -> Any:
        return self.update(key, [])

    def update(self, key: str, elements: list[int]) -> Any:
        try:
            last = wait(self.connection.get_last_msg("lists", f"lists.{key}"))
            sequence, elements = last.seq, json.loads(last.data) + elements
        except NotFoundError as error:
            if error.err_code != 10037:  # no message
                raise
            sequence = 0
        condition = {"Nats-Expected-Last-Subject-Sequence": str(sequence)}
        wait(self.connection.publish(f"lists.{key}", json.dumps(elements).encode(), headers=condition))
        return elements

    def is_rejection(self, error: Exception) -> bool:
        return getattr(error, "err_code", None) in WRONG_SEQUENCE


if sys.argv[2:] == ["create"]:
    wait(Lists().connect().add_stream(name="lists", subjects=["lists.>"], num_replicas=3))
else:
    Lists().serve()
