"""A client for the gateway."""

import json
import socket
import sys
from typing import Any

from squall_client import Client


class Lists(Client):
    def ask(self, **request: Any) -> Any:
        with socket.create_connection((sys.argv[1], 7000), timeout=1) as connection:
            connection.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(connection.makefile().readline())

    def append(self, key: str, element: int) -> None:
        self.ask(key=key, value=element)

    def read_list(self, key: str) -> Any:
        return self.ask(key=key)


Lists().serve()
