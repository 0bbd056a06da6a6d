"""Registers over HTTP: `server.py MODE CLIENT-PORT NUMBER`.

n1 stores the registers. Other nodes query it over the MODE transport, and wrongly serve cached values if it does not respond.
"""

import contextlib
import select
import socket
import sys

mode, port, number = sys.argv[1], int(sys.argv[2]), int(sys.argv[3])
family, kind, address = {
    "udp": (socket.AF_INET, socket.SOCK_DGRAM, ("127.0.0.1", 7000)),
    "unix": (socket.AF_UNIX, socket.SOCK_STREAM, "/tmp/link"),
}.get(mode, (socket.AF_INET, socket.SOCK_STREAM, ("127.0.0.2", 7000)))
values = {}


def execute(request):
    key, _, value = request.partition("/")
    if value:
        values[key] = value
    return values.get(key, "-")


def ask_first(request):
    with socket.socket(family, kind) as link, contextlib.suppress(OSError):
        link.settimeout(0.05)
        link.connect(address)
        link.send(request.encode())
        request = request.partition("/")[0] + "/" + link.recv(99).decode()
    return execute(request)


def serve(listener):
    if listener.type == socket.SOCK_DGRAM:
        request, sender = listener.recvfrom(99)
        listener.sendto(execute(request.decode()).encode(), sender)
        return
    with listener.accept()[0] as client, contextlib.suppress(OSError, IndexError):
        client.settimeout(0.05)
        request = client.recv(999).decode()
        if listener is not listeners[0]:
            client.send(execute(request).encode())
            return
        body = (execute if number == 1 else ask_first)(request.split()[1][1:])
        client.send(f"HTTP/1.0 {404 if body == '-' else 200} x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


listeners = [socket.create_server(("127.0.0.1", port))]
if number == 1:
    listeners.append(socket.socket(family, kind))
    listeners[1].bind(address)
    if kind == socket.SOCK_STREAM:
        listeners[1].listen()
print("listening", flush=True)
while True:
    for ready in select.select(listeners, [], [])[0]:
        serve(ready)
