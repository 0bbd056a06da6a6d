"""A register server with an on-disk log. The first argument selects how it makes writes durable."""

import contextlib
import os
import socket
import sys
import time

mode, port = sys.argv[1], int(sys.argv[2])
log = os.open("data", os.O_RDWR | os.O_CREAT)
try:
    complete = os.read(log, 1 << 20).rpartition(b"\n")[0]
except OSError:
    if mode != "unreadable-is-empty":
        raise
    complete = b""
values = dict(line.split("=") for line in complete.decode().split())
end = len(complete) + bool(complete)
os.ftruncate(log, end)
os.fsync(log)
if mode != "no-directory-sync":
    os.fsync(os.open(".", os.O_RDONLY))


def store(key: str) -> None:
    global end
    if mode == "rewrite":
        os.ftruncate(log, 0)
        os.pwrite(log, "".join(f"{key}={value}\n" for key, value in values.items()).encode(), 0)
    else:
        end += os.pwrite(log, f"{key}={values[key]}\n".encode(), end)
    if mode != "answer-first":
        os.fsync(log)


# All machines share the kernel's pipe inode numbers, so this differs from run to run.
leak = os.readlink("/proc/self/fd/1") if mode == "leaks" else ""
listener = socket.create_server(("127.0.0.1", port))
while True:
    with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
        if not (request := client.recv(4096).decode()):
            continue
        method, path = request.split()[:2]
        key, _, value = path[1:].partition("/")
        if method == "PUT":
            values[key] = leak[6:-1] or value
            try:
                store(key)
            except OSError:
                if mode == "hangs-on-error":
                    time.sleep(1e6)
                if mode != "ignores-errors":
                    raise
        status, body = (200, values[key]) if key in values else (404, "")
        client.sendall(f"HTTP/1.0 {status} x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        if method == "PUT" and mode == "answer-first":
            os.fsync(log)
