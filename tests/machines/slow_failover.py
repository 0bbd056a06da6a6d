"""n2 forwards requests to n1. After 12 s without a response it takes over, with no data: slow_failover.py NAME [declines]

With `declines`, it then serves no requests.
"""

import contextlib
import json
import socket
import sys
import threading
import time

lists, leads = {}, threading.Event()


def ask_leader(path):
    with socket.create_connection(("n1", 80), timeout=0.15) as connection:
        connection.sendall(f"GET {path}".encode())
        return connection.recv(4096).decode().split("\r\n\r\n")[1]


def watch():
    heard = time.monotonic()
    while sys.argv[1] != "n1" and time.monotonic() < heard + 12:
        time.sleep(1)
        with contextlib.suppress(OSError, IndexError):
            ask_leader("/alive")
            heard = time.monotonic()
    print("I lead")
    if sys.argv[1:] != ["n2", "declines"]:
        leads.set()


def execute(path):
    key, _, value = path.strip("/").partition("/")
    lists.setdefault(key, []).extend([int(value)] if value else [])
    return json.dumps(lists[key])


threading.Thread(target=watch).start()
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as client, contextlib.suppress(OSError, IndexError):
        client.settimeout(0.15)
        body = (execute if leads.is_set() else ask_leader)(client.recv(4096).decode().split()[1])
        client.sendall(f"HTTP/1.0 200 x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
