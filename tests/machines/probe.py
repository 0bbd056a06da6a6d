"""The probe of tests/faults. `probe.py NUMBER` is a server, and `probe.py` is a Maelstrom node."""

import _thread
import json
import os
import socket
import sys
import time

TICK_S = 0.02
RECORD = bytes([7]) * 9000


def now_ms():
    return int(time.time() * 1000)


def observe(node, what):
    os.write(2, f"observed: {json.dumps([node, now_ms(), what])}\n".encode())


def tick(node, send):
    observe(node, "Boot")
    while True:
        observe(node, "Tick")
        for to in {1, 2, 3, 4} - {node}:
            send(to, {"from": node, "sent_ms": now_ms()})
        time.sleep(TICK_S)


def use_disk():
    error = "ReadError"
    try:
        file = os.open("records", os.O_CREAT | os.O_RDWR | os.O_APPEND)
        stored = os.read(file, 1 << 22)
        records = stored.count(RECORD)
        observe(2, {"Loaded": {"records": records, "is_intact": stored == RECORD * records}})
        while True:
            time.sleep(TICK_S)
            records, error = records + 1, "WriteError"
            os.write(file, RECORD)
            observe(2, {"Written": records})
            error = "SyncError"
            os.fsync(file)
            observe(2, {"Synced": records})
    except OSError:
        observe(2, error)


def answer(node, connection):
    """Only n1 stores values, each as a symbolic link."""
    _, key, *value = connection.recv(999).decode().split()[1].split("/")
    if node != 1:
        return 503, ""
    if value:
        os.symlink(value[0], "new")
        os.rename("new", key)
    return (200, os.readlink(key)) if os.path.islink(key) else (404, "")


def serve_clients(node):
    listener = socket.create_server(("", 80))
    while True:
        with listener.accept()[0] as connection:
            status, body = answer(node, connection)
            connection.send(f"HTTP/1.0 {status} Done\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())


def run_server(node):
    peers = socket.socket(type=socket.SOCK_DGRAM)
    peers.bind(("", 7000))
    _thread.start_new_thread(tick, (node, lambda to, body: peers.sendto(json.dumps(body).encode(), (f"10.0.0.{to}", 7000))))
    _thread.start_new_thread(serve_clients, (node,))
    if node == 1:
        os.write(2, b"leads\n")
    if node == 2:
        _thread.start_new_thread(use_disk, ())
    while True:
        observe(node, {"Message": json.loads(peers.recv(999))})


def run_maelstrom_node():
    def send(to, body):
        os.write(1, json.dumps({"src": names[node], "dest": to, "body": body}).encode() + b"\n")

    def send_probe(to, body):
        send(names[to], {"type": "probe", "probe": body})

    for message in map(json.loads, sys.stdin):
        body = message["body"]
        if body["type"] == "init":
            names = {int(name[1:]) or 4: name for name in body["node_ids"]}
            node = int(body["node_id"][1:]) or 4
            _thread.start_new_thread(tick, (node, send_probe))
        if body["type"] == "probe":
            observe(node, {"Message": body["probe"]})
        else:
            send(message["src"], {"type": body["type"] + "_ok", "in_reply_to": body["msg_id"], "echo": body.get("echo")})


if sys.argv[1:]:
    run_server(int(sys.argv[1]))
else:
    run_maelstrom_node()
