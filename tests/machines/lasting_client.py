"""A list client. Unless its mode is `reconnects`, it does not recover after its server crashes."""

import json
import socket
import sys

from squall_client import Client, Fail

mode, host = sys.argv[1:]


class Lists(Client):
    witness = None

    def ask(self, request):
        if not self.witness:
            print("a client starts its work")
        # A sidecar only listens, so this connection lasts until the crash.
        self.witness = self.witness or socket.create_connection((host, 81))
        try:
            self.witness.send(b"x")
        except OSError:
            if mode == "exits":
                sys.exit(1)
            if mode == "stays-broken":
                raise Fail from None
        with socket.create_connection((host, 80)) as connection:
            connection.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
            return connection.makefile().read().split("\n\n")[1]

    def append(self, key, element):
        self.ask(f"PUT /{key}/{element}")

    def read_list(self, key):
        return json.loads(self.ask(f"GET /{key}"))


Lists().serve()
