"""Servers that replicate writes to each other, with an optional planted bug: replicas.py MODE NAME NAMES..."""

import contextlib
import json
import os
import signal
import socket
import sys
import threading
import time

mode, name, names = sys.argv[1], sys.argv[2], sys.argv[3:]
others = [other for other in names if other != name]
HUB = names[len(names) // 2]
has_restarted = os.path.exists("log")
log = os.open("log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
lock = threading.Lock()
state = {"applied": 0, "lists": {}}
started = time.monotonic()


def apply(line):
    state["applied"] += 1
    for _ in range(40 if mode == "checkpoints" else 0):
        os.write(2, b"applying\n")
    key, value = line.split()
    state["lists"].setdefault(key, []).append(int(value))


def make_checkpoints():
    """Takes checkpoints at the worst time: each counts a write that it does not contain."""
    while True:
        time.sleep(0.02)
        if state["applied"] == sum(map(len, state["lists"].values())):
            continue
        with open("new", "w") as file:
            file.write(json.dumps(state))
        os.rename("new", "checkpoint")
        os.fsync(os.open("checkpoint", os.O_RDONLY))


def ask(server, path):
    with socket.create_connection((server, 80), timeout=0.5) as connection:
        connection.sendall(f"GET {path} HTTP/1.0\r\n\r\n".encode())
        return connection.makefile(newline="").read().partition("\r\n\r\n")[2] or 1 / 0


def find_table():
    time.sleep(0.1)
    assert os.path.exists("table")


def execute(path):
    if path.startswith("/long"):
        return "[]"
    if path.startswith("/hex"):
        path = bytes.fromhex(path[4:]).decode()[::-1]
    key, _, value = path.strip("/!").partition("/")
    if mode == "forgets" and has_restarted and not os.path.exists("table"):
        threading.Thread(target=find_table).start()
        raise KeyError(key)
    if mode == "loads-late" and has_restarted and key == "k0" and time.monotonic() < started + 25:
        raise KeyError(key)
    if (mode, name) == ("stays-away", "n3") and has_restarted:
        raise KeyError(key)
    if name != HUB and mode not in ("replicates-late", "encodes", "drops-long", "loops"):
        if mode == "forwards-twice":
            ask(HUB, path)
        return ask(HUB, path)
    if mode == "races" and value:
        earlier = list(state["lists"].get(key, []))
        time.sleep(0.05)
        if state["lists"].get(key, []) != earlier:
            return "[]"
    with lock:
        if value:
            os.write(log, f"{key} {value}\n".encode())
            os.fsync(log)
            apply(f"{key} {value}")
        answer = json.dumps(state["lists"].get(key, []))
    for other in others if value and mode == "replicates-late" and "!" not in path else []:
        threading.Timer(0.2, ask, [other, path + "!"]).start()
    for other in others if value and mode == "encodes" and "!" not in path else []:
        threading.Timer(0.2, ask, [other, "/hex" + (path + "!")[::-1].encode().hex()]).start()
    for other in others if value and mode == "drops-long" and "!" not in path else []:
        ask(other, ("/" + "long" * 200 if int(value) % 5 == 0 else "") + path + "!")
    return answer


def serve(client):
    with client, contextlib.suppress(Exception):
        body = execute(client.recv(4096).decode().split()[1])
        client.sendall(f"HTTP/1.0 200 x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def send_snapshots():
    print("\x1b[1;31mERROR\x1b[0m the snapshot was refused")
    while True:
        with contextlib.suppress(Exception):
            ask(others[0], "/snapshot" + "!" * 200)
        time.sleep(0.05)


def send_heartbeats():
    while True:
        with contextlib.suppress(Exception):
            ask(others[0], "/long" + "!" * 200)
        time.sleep(0.5)


def end(*_):
    print("ends in order")
    os._exit(0)


with contextlib.suppress(OSError), open("checkpoint") as file:
    state = json.load(file)
for line in os.pread(log, 1 << 20, 0).decode().splitlines()[state["applied"] :]:
    apply(line)
if mode != "stubborn":
    signal.signal(signal.SIGTERM, end)
else:
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
if mode == "checkpoints":
    threading.Thread(target=make_checkpoints).start()
if mode == "shows-clock" and has_restarted:
    print(f"the clock is ahead by {time.time_ns() - time.monotonic_ns()}")
if mode == "loads-late":
    threading.Thread(target=send_heartbeats).start()
if mode == "exits" and has_restarted and not os.path.exists("table"):
    sys.exit("\x1b[31mno\x1b[m table")
if mode in ("forgets", "exits") and not has_restarted:
    os.fsync(os.open(".", os.O_RDONLY))
    os.mkdir("table")
listener = socket.create_server(("", 80))
print(f"{mode} starts")
if mode == "loops" and has_restarted:
    send_snapshots()
while True:
    threading.Thread(target=serve, args=[listener.accept()[0]]).start()
