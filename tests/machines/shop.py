"""A small application. `shop.py api BUG` keeps orders and payments, and `shop.py worker BUG` pays the orders."""

import json
import os
import socket
import sys
import threading
import time

role, bug = sys.argv[1], sys.argv[-1]
lists = {"order": [], "pay": [], "done": []}


def record(name, order):
    lists[name].append(order)
    os.write(log, f"{name} {order}\n".encode())
    if bug != "unsynced":
        os.fsync(log)
    if bug == "rollback":
        os.pwrite(committed, str(os.fstat(log).st_size).encode(), 0)


def respond(method, name, order=None):
    if has_restarted and (bug == "stuck" or (bug, method, name) == ("partly-stuck", "GET", "pay")):
        return 500, "no connection"
    if name == "ticket":
        ticket = len(lists["order"])
        time.sleep(0.02)
        record("order", ticket)
        return 200, ticket
    if name == "next":
        order = next((order for order in lists["order"] if order not in lists["done"]), None)
        if bug == "forgetful":
            lists["done"].append(order)
        return 200, order
    if name == "replace":
        lists["pay"] = json.loads(order)
        return 200, None
    if name not in lists:
        return int(name) if name.isdigit() else 404, "no"
    if method == "GET":
        return 200, lists[name]
    if bug == "twice" or int(order) not in lists[name]:
        record(name, int(order))
    return 200, None


def serve(connection):
    with connection:
        method, path = connection.recv(4096).decode().split()[:2]
        with threading.Lock() if bug == "racy" else lock:
            status, body = respond(method, *path.split("/")[1:])
        text = json.dumps(body)
        connection.sendall(f"HTTP/1.0 {status} -\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode())


def ask(request):
    with socket.create_connection(("api", 80), timeout=1) as connection:
        connection.sendall(f"{request} HTTP/1.0\r\n\r\n".encode())
        return json.loads(connection.recv(4096).split(b"\n")[-1])


if role == "api":
    has_restarted, lock = os.path.exists("log"), threading.Lock()
    if bug == "looping" and has_restarted:
        sys.exit("the log is locked")
    log = os.open("log", os.O_RDWR | os.O_APPEND | os.O_CREAT)
    if bug == "rollback":
        committed = os.open("committed", os.O_RDWR | os.O_CREAT)
        os.ftruncate(log, int(os.read(committed, 20).strip(b"\0") or 0))
    os.sync()
    for line in os.read(log, 1 << 20).decode().splitlines():
        lists[line.split()[0]].append(int(line.split()[1]))
    if bug == "expiring" and has_restarted:
        threading.Timer(60, lists["pay"].clear).start()
    listener = socket.create_server(("", 80))
    while True:
        threading.Thread(target=serve, args=listener.accept()[:1]).start()

has_polled = False
while True:
    try:
        while isinstance(order := ask("GET /next"), int):
            print("paying", order)
            if bug == "overwriting":
                ask(f"POST /replace/{[order, *ask('GET /pay')[:1]]}".replace(", ", ","))
            else:
                ask(f"POST /pay/{order}")
            time.sleep(0.05)
            ask(f"POST /done/{order}")
    except (OSError, ValueError):
        if bug == "fragile" and has_polled:
            print("the poller gives up")
            time.sleep(1000)
    else:
        has_polled = True
    time.sleep(0.3)
