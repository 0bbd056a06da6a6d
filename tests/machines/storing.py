"""A list store that keeps each key's elements as base64 of binary records: storing.py BUG

buffers    writes records to its file only in batches
unsynced   never fsyncs
skips      ignores the second half of its file after a restart
truncates  removes that half from its file
reverses   replays its file backwards
drops      stores its tenth write only in its request log
early      answers reads from an empty table for 15 ms after a restart

It also has a request log, which it never fsyncs, and which only delays its start.
"""

import base64
import json
import os
import socket
import struct
import sys
import time

BUG = sys.argv[1]
RECORD = struct.Struct(">8si")
lists: dict[str, list[int]] = {}
wal = os.open("wal", os.O_RDWR | os.O_CREAT | os.O_APPEND)
requests = os.open("requests.log", os.O_RDWR | os.O_CREAT | os.O_APPEND)
os.fsync(os.open(".", os.O_RDONLY))

records = os.read(wal, 1 << 24).splitlines(keepends=True)
if BUG in ("skips", "truncates"):
    records = records[: len(records) // 2]
if BUG == "truncates":
    os.ftruncate(wal, sum(map(len, records)))
if BUG == "reverses":
    records.reverse()
for record in records:
    name, number = RECORD.unpack(base64.b64decode(record))
    lists.setdefault(name.rstrip(b"\0").decode(), []).append(number)
while os.read(requests, 64):
    time.sleep(0.001)

listener = socket.create_server(("0.0.0.0", 80))
loaded_at = time.monotonic() + (0.015 if BUG == "early" and records else 0)
batch: list[bytes] = []
writes = len(records)
while True:
    with listener.accept()[0] as client:
        words = client.recv(9999).decode().split()
        if not words:
            continue
        _, key, value = (words[1] + "/").split("/")[:3]
        if value:
            lists.setdefault(key, []).append(int(value))
            writes += 1
            if BUG != "drops" or writes != 10:
                batch.append(base64.b64encode(RECORD.pack(key.encode(), int(value))) + b"\n")
            if BUG != "buffers" or len(batch) == 13:
                os.write(wal, b"".join(batch))
                batch.clear()
            if BUG != "unsynced":
                os.fsync(wal)
            if BUG in ("early", "drops"):
                os.write(requests, f"append {key} {value}\n".encode())
        elements = lists.get(key, []) if time.monotonic() >= loaded_at else []
        client.sendall(f"HTTP/1.0 200 -\r\n\r\n{json.dumps(elements)}".encode())
