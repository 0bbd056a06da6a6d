"""A durable server for all workloads: POST /FUNCTION/KEY. With the argument `forgetful`, it drops every fifth write."""

import json
import os
import socket
import sys
from contextlib import suppress

data = {"bank": [100] * 5}
writes = 0


def apply(function, key, value, is_kept=True):
    own = data if is_kept else json.loads(json.dumps(data))
    if function == "txn":
        for step in value:
            if step[0] == "r":
                step[2] = list(own.get(step[1], []))
            else:
                own.setdefault(step[1], []).append(step[2])
        return value
    if function == "transfer":
        source, target, amount = value
        if own["bank"][source] < amount:
            return False
        own["bank"][source] -= amount
        own["bank"][target] += amount
    elif function == "cas":
        if own.get(key) != value[0]:
            return False
        own[key] = value[1]
    elif function == "write":
        own[key] = value
    elif function == "increment":
        own[key] = own.get(key, 0) + value
    elif function in ("append", "add", "send"):
        own.setdefault(key, []).append(value)
        return len(own[key]) - 1
    elif function == "poll":
        return own.get(key, [])[value:]
    else:
        return own.get(key or "bank")
    return True


with open("log", "a+") as log, socket.create_server(("127.0.0.1", int(sys.argv[1]))) as listener:
    log.seek(0)
    whole = [line for line in log if line.endswith("\n")]
    log.truncate(sum(map(len, whole)))
    for line in whole:
        apply(*json.loads(line))
    while True:
        with suppress(ConnectionError), listener.accept()[0] as connection:
            head, _, body = connection.recv(4096).decode().partition("\r\n\r\n")
            if not head:
                continue
            _, function, key = head.split()[1].split("/")
            request = [function, key, json.loads(body or "null")]
            if not function.startswith(("read", "poll")):
                writes += 1
                request.append("forgetful" not in sys.argv or writes % 5 > 0)
                print(json.dumps(request), file=log, flush=True)
                os.fsync(log.fileno())
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + json.dumps({"result": apply(*request)}).encode())
