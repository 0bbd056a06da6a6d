"""The client that Squall uses to talk to one node. Squall provides the squall_client module.

Implement the methods for one workload. Keys are strings such as "k7", and values are positive integers.

    append     append(key, element); read_list(key) -> list
    set        add(key, element); read_set(key) -> list
    register   write(key, value); read(key) -> value or None; cas(key, old, new) -> bool, where old may be None
    counter    increment(key, amount); read_counter(key) -> integer

`squall list workloads` lists more. Raise an exception on any error: Squall then assumes that the operation may have happened.
Never retry a write.
"""

import socket
import sys
from typing import Any

from squall_client import Client

HOST, PORT = sys.argv[1], int(sys.argv[2])


class MyClient(Client):
    def connect(self) -> Any:
        """EDIT: returns a connection, which becomes self.connection. Squall reconnects after an exception."""
        return socket.create_connection((HOST, PORT), timeout=1).makefile("rw")

    def ask(self, request: str) -> list[str]:
        """EDIT: this sample protocol sends one line per request and expects a response such as `OK 3 7`."""
        print(request, file=self.connection, flush=True)
        answer: str = self.connection.readline()
        if not (answer.startswith("OK") and answer.endswith("\n")):
            raise OSError(f"unexpected response {answer!r}")
        return answer.split()[1:]

    # EDIT: the methods for your workload.

    def append(self, key: str, element: int) -> None:
        self.ask(f"APPEND {key} {element}")

    def read_list(self, key: str) -> list[str]:
        return self.ask(f"READ {key}")


MyClient().serve()
