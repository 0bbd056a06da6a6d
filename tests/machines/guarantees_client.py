"""A client for guarantees.py. Each method calls the server function of the same name."""

import json
import socket
import sys

from squall_client import QueueClient, WatchClient


class Remote(QueueClient, WatchClient):
    def open_watch(self, key, after):
        watch = self.create_watch(key, after)
        while True:
            yield self.next_events(watch)

    def __getattr__(self, function):
        def call(*arguments):
            with socket.socket() as connection, connection.makefile() as answer:
                connection.connect((sys.argv[1], 80))
                connection.sendall(json.dumps([function, *arguments]).encode() + b"\n")
                return json.load(answer)

        return call


Remote().serve()
