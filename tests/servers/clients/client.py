"""A server.py client for all workloads. An optional second argument is code that patches the client."""

import json
import socket
import sys

from squall_client import Client


def ask(function, key, value):
    with socket.create_connection(("127.0.0.1", int(sys.argv[1]))) as connection:
        connection.sendall(f"POST /{function}/{key} HTTP/1.0\r\n\r\n{json.dumps(value)}".encode())
        return json.loads(connection.makefile().read().split("\n\n")[1])["result"]


class Store(Client):
    def cas(self, key, old, new):
        return ask("cas", key, [old, new])

    def transfer(self, source, target, amount):
        return ask("transfer", "", [source, target, amount])

    def txn(self, steps):
        print("this is a log")
        return ask("txn", "", steps)


def forward(function):
    setattr(Store, function, lambda self, key="", value=None: ask(function, key, value))


for name in ["read", "write", "append", "read_list", "add", "read_set", "increment", "read_counter", "send", "poll", "read_balances"]:
    forward(name)
exec("".join(sys.argv[2:]))  # noqa: S102
Store().serve()
