"""Stores each list in ZooKeeper as the children of a znode, ordered by sequence number."""

import sys

from kazoo.client import KazooClient
from squall_client import Client


class ZooKeeper(Client):
    def connect(self) -> KazooClient:
        session = KazooClient(sys.argv[1], timeout=2)
        session.start(1)
        return session

    def close(self) -> None:
        self.connection.stop()

    def append(self, key: str, element: int) -> None:
        self.connection.create(f"/{key}/{element}-", sequence=True, makepath=True)

    def read_list(self, key: str) -> list[str]:
        if "--local" not in sys.argv:
            self.connection.set("/", b"")  # Only a write forces the session's server to catch up.
        names = self.connection.get_children(key) if self.connection.exists(key) else []
        return [name[:-11] for name in sorted(names, key=lambda name: name[-10:])]


ZooKeeper().serve()
