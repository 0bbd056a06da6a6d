"""Three copies of a register store, whose operations n1 orders: mirrors.py NAME BUG

keeps    n3 never overwrites a value
drops    n3 neither stores nor applies its third write, and only n1 serves clients
stalls   n3 stops reading its peers after its third write, and only n1 serves clients
jams     n1 refuses all writes after its fifth, and says so each time
revotes  n3 grants every request for its vote, and the two others ask for it
"""

import contextlib
import os
import select
import socket
import sys
import threading
import time

NAME, BUG = sys.argv[1:3]
values: dict[str, str] = {}
clients: list[socket.socket] = []
writes = 0
data = os.fdopen(os.open("data", os.O_WRONLY | os.O_CREAT | os.O_APPEND), "a", buffering=1)
peers = socket.socket(type=socket.SOCK_DGRAM)
peers.bind(("0.0.0.0", 81))
listener = socket.create_server(("0.0.0.0", 80))


def respond(client: socket.socket, status: int, text: str = "") -> None:
    with client, contextlib.suppress(OSError):
        client.sendall(f"HTTP/1.0 {status} -\r\n\r\n{text}".encode())


def on_client(client: socket.socket) -> None:
    words = client.recv(9999).decode().split()
    _, key, value = (words[1] + "/").split("/")[:3] if words else ("", "", "")
    print("routine request, with no error")
    if BUG == "jams" and value and writes >= 5:
        print(f"ticket {len(clients)} waits behind the cleaner")
        respond(client, 503)
    elif not key or BUG in ("drops", "stalls") and NAME != "n1":
        respond(client, 503)
    else:
        peers.sendto(f"submit {NAME} {len(clients)} {key} {value}".encode(), ("n1", 81))
    clients.append(client)


def wait_for_window() -> None:
    threading.Event().wait()


def on_peer(message: str, sender: tuple[str, int]) -> None:
    global writes
    if message == "candidate":
        peers.sendto(b"ballot granted", sender)
    elif message == "ballot granted":
        print("became leader in term 7")
    elif message.startswith("submit"):
        for name in ("n1", "n2", "n3"):
            peers.sendto(message.replace("submit", "commit").encode(), (name, 81))
    else:
        _, origin, number, key, value = message.split(" ")
        writes += bool(value)
        is_skipped = NAME == "n3" and {"keeps": key in values, "drops": writes == 3}.get(BUG)
        if value and not is_skipped:
            values[key] = value
            print(key, value, file=data)
        if BUG == "stalls" and NAME == "n3" and writes == 3:
            print("the window is closed")
            wait_for_window()
        if origin == NAME:
            respond(clients[int(number)], 200 if key in values else 404, values.get(key, ""))


campaign = time.monotonic() + {"n1": 0.4, "n2": 0.6}.get(NAME, 0) if BUG == "revotes" and NAME != "n3" else None
while True:
    ready = select.select([peers, listener], [], [], 0.05 if campaign else None)[0]
    if peers in ready:
        message, sender = peers.recvfrom(9999)
        on_peer(message.decode(), sender)
    elif ready:
        on_client(listener.accept()[0])
    if campaign and time.monotonic() > campaign:
        campaign = None
        peers.sendto(b"candidate", ("n3", 81))
