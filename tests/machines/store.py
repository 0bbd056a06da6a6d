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
if mode == "leaves-gap":
    complete = complete.partition(b"\0")[0].rpartition(b"\n")[0]
if mode == "grows":
    space = os.open("space", os.O_RDWR | os.O_CREAT)
    if int(os.pread(space, 16, 0).strip(b"\0") or 0) > os.fstat(space).st_size:
        sys.exit("the file is shorter than its header says")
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
    elif mode == "leaves-gap":
        record = f"{key}={values[key]}\n".encode()
        end += len(record)
        os.pwrite(log, record, end - len(record))
    elif mode == "grows":
        size = os.fstat(space).st_size + 4096
        os.ftruncate(space, size)
        os.pwrite(space, b"%16d" % size, 0)
        os.fsync(space)
        end += os.pwrite(log, f"{key}={values[key]}\n".encode(), end)
    else:
        end += os.pwrite(log, f"{key}={values[key]}\n".encode(), end)
    if mode != "answer-first":
        os.fsync(log)


# These modes answer a disk error with an error, and keep running.
SURVIVING = ("carries-on", "leaves-gap", "read-only", "read-only-key", "exits-later")
failed_keys: list[str] = []
later_writes = 0
if mode in SURVIVING:
    with open("/proc/sys/kernel/random/boot_id") as boot:
        print("starts in boot", boot.read().strip(), flush=True)


def try_to_store(key: str, value: str) -> bool:
    global later_writes
    if failed_keys and (mode == "read-only" or mode == "read-only-key" and key == failed_keys[0]):
        return False
    before = dict(values)
    values[key] = value
    try:
        store(key)
    except OSError:
        failed_keys.append(key)
        values.clear()
        values.update(before)
        return False
    later_writes += bool(failed_keys)
    if mode == "exits-later" and later_writes == 10:
        sys.exit("the disk has failed earlier")
    return True


# All machines share the kernel's pipe inode numbers, so this differs from run to run.
leak = os.readlink("/proc/self/fd/1") if mode == "leaks" else ""
listener = socket.create_server(("127.0.0.1", port))
while True:
    with listener.accept()[0] as client, contextlib.suppress(ConnectionError):
        if not (request := client.recv(4096).decode()):
            continue
        method, path = request.split()[:2]
        key, _, value = path[1:].partition("/")
        if method == "PUT" and mode in SURVIVING:
            if not try_to_store(key, value):
                client.sendall(b"HTTP/1.0 500 x\r\nContent-Length: 0\r\n\r\n")
                continue
        elif method == "PUT":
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
