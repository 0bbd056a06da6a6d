"""A list store in which n1 orders all operations, and each server answers from its own copy: forwarding.py NAME BUG

n2 announces the first term, and follows n1 without logging its step-down.

skips    n3 applies no append
forgets  no server applies an append, and n1 refuses its own clients
panics   n3 exits at its tenth message
silent   n2 never answers, and the others refuse every request
"""

import contextlib
import json
import select
import socket
import sys
import time

NAME, BUG = sys.argv[1:3]
lists: dict[str, list[int]] = {}
clients: list[socket.socket] = []
peers = socket.socket(type=socket.SOCK_DGRAM)
peers.bind(("0.0.0.0", 81))
listener = socket.create_server(("0.0.0.0", 80))


def respond(client: socket.socket, status: int, elements: list[int]) -> None:
    with client, contextlib.suppress(OSError):
        client.sendall(f"HTTP/1.0 {status} -\r\n\r\n{json.dumps(elements)}".encode())


def on_client(client: socket.socket) -> None:
    words = client.recv(9999).decode().split()
    clients.append(client)
    if words and BUG != "silent" and (NAME, BUG) != ("n1", "forgets"):
        _, key, value = (words[1] + "/").split("/")[:3]
        peers.sendto(f"submit {NAME} {len(clients) - 1} {key} {value}".encode(), ("n1", 81))
    elif NAME != "n2":
        respond(client, 503, [])


def on_peer(message: str) -> None:
    kind, origin, number, key, value = message.split(" ")
    if kind == "submit":
        if BUG == "forgets":
            time.sleep(0.003)
        for name in ("n1", "n2", "n3"):
            peers.sendto(message.replace("submit", "commit").encode(), (name, 81))
        return
    if value and BUG != "forgets" and (NAME, BUG) != ("n3", "skips"):
        lists.setdefault(key, []).append(int(value))
    if origin == NAME and int(number) < len(clients):
        respond(clients[int(number)], 200, lists.get(key, []))


if NAME != "n3":
    term = 2 if NAME == "n1" else 1
    time.sleep(term / 100)
    print(f"became leader in term {term}")
received = 0
while (NAME, BUG, received) != ("n3", "panics", 10):
    if peers in select.select([peers, listener], [], [])[0]:
        received += 1
        on_peer(peers.recv(9999).decode())
    else:
        on_client(listener.accept()[0])
sys.exit("panic: too many messages")
