"""A primary (n1) and a standby (n2) that takes over for good when heartbeats stop: standby.py MODE NAME

correct:      the primary confirms each operation with the standby.
stale-reads:  the primary serves reads without that confirmation.
gives-up:     the primary carries on alone after 8 s without the standby.
late-reply:   a deposed primary acknowledges the writes that were waiting.
"""

import contextlib
import socket
import sys
import threading
import time

mode, name = sys.argv[1:]
values = {}
lock = threading.Lock()
state = {"leads": name == "n1", "heard": time.monotonic() + 1, "sent": 0, "received": 0}


def confirm(key="", value=""):
    """Waits until the standby has accepted or refused an update. The caller holds the lock."""
    state["sent"] += 1
    while name == "n1" and state["leads"]:
        if mode == "gives-up" and time.monotonic() > state["heard"] + 8:
            break
        with contextlib.suppress(OSError), socket.create_connection(("n2", 80), timeout=0.3) as standby:
            standby.sendall(f"{state['sent']} /{key}/{value}\n".encode())
            if status := standby.recv(100)[9:12]:
                state.update(leads=status == b"200", heard=time.monotonic())
                break
        time.sleep(0.1)
    return state["leads"]


def replicate(number, key, value):
    with lock:
        if state["leads"]:
            return 503, ""
        if value and number > state["received"]:
            values[key] = value
        state.update(heard=time.monotonic(), received=max(number, state["received"]))
        return 200, ""


def execute(method, path):
    key, _, value = path[1:].partition("/")
    if method.isdigit():
        return replicate(int(method), key, value)
    if not state["leads"]:
        return 503, ""
    if value or mode != "stale-reads":
        with lock:
            if not confirm(key, value) and not (value and mode == "late-reply"):
                return 500, ""
            if value:
                values[key] = value
    return (200, values[key]) if key in values else (404, "")


def serve(client):
    with client, contextlib.suppress(OSError, TypeError):
        status, body = execute(*client.recv(4096).decode().split()[:2])
        client.sendall(f"HTTP/1.0 {status} x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def watch_peer():
    while state["leads"] == (name == "n1"):
        time.sleep(0.1)
        with lock:
            if name == "n1":
                confirm()
            elif time.monotonic() > state["heard"] + 0.4:
                state["leads"] = True
                print("I lead")


listener = socket.create_server(("", 80))
if state["leads"]:
    print("I lead")
threading.Thread(target=watch_peer).start()
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
