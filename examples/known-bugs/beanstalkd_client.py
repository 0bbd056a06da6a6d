"""Queues as beanstalkd tubes. A job that is not deleted within two seconds is delivered again."""

from __future__ import annotations

import socket
import sys
from typing import Any

from squall_client import QueueClient


class Tubes(QueueClient):
    def connect(self) -> Any:
        return socket.create_connection((sys.argv[1], 11300), timeout=0.9).makefile("rwb")

    def request(self, command: str, *expected: str) -> list[str]:
        self.connection.write(f"{command}\r\n".encode())
        self.connection.flush()
        words: list[str] = self.connection.readline().decode().split()
        if not words or words[0] not in expected:
            raise OSError(f"unexpected response: {words}")
        return words

    def enqueue(self, key: str, message: int | str) -> None:
        self.request(f"use {key}", "USING")
        self.request(f"put 0 0 2 {len(str(message))}\r\n{message}", "INSERTED")

    def receive(self, key: str) -> tuple[bytes, str] | None:
        self.request(f"watch {key}", "WATCHING")
        words = self.request("reserve-with-timeout 0", "RESERVED", "TIMED_OUT")
        job = (self.connection.read(int(words[2]) + 2)[:-2], words[1]) if words[0] == "RESERVED" else None
        self.request(f"ignore {key}", "WATCHING")
        return job

    def ack(self, key: str, receipt: str) -> bool:
        return self.request(f"delete {receipt}", "DELETED", "NOT_FOUND") == ["DELETED"]

    def abandon(self, key: str, receipt: str) -> None:
        self.request(f"release {receipt} 0 0", "RELEASED", "NOT_FOUND")


Tubes().serve()
