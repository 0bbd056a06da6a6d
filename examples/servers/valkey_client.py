"""Stores lists on the Valkey primary, discovered through Sentinel."""

import sys
from typing import Any

from redis import Redis, Sentinel
from squall_client import Client

sentinels = Sentinel([(host, 26379) for host in sys.argv[1:]], socket_timeout=0.2)


class Valkey(Client):
    def connect(self) -> Any:
        # Disable retries, which would append an element twice.
        return Redis(*sentinels.discover_master("m"), socket_timeout=0.5, retry=None, single_connection_client=True)

    def append(self, key: str, element: int) -> None:
        self.connection.rpush(key, element)

    def read_list(self, key: str) -> Any:
        return self.connection.lrange(key, 0, -1)


Valkey().serve()
