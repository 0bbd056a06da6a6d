"""A server that learns a number from the host, which differs in every run. The argument says what it does with it."""

import mmap
import os
import socket
import sys
import threading

mode = sys.argv[1]
# All machines share the kernel's pipe inode numbers.
leak = os.readlink("/proc/self/fd/1").encode()
if mode == "prints":
    os.write(1, b"." * 200 + leak + b" is all\n")
elif mode == "stores":
    os.write(os.open("file", os.O_WRONLY | os.O_CREAT), b"." * 5000 + leak)
elif mode == "branches":
    for bit in f"{int(leak[6:-1]):b}":
        os.getpid() if bit == "1" else os.getppid()
elif mode == "splices":
    file = os.memfd_create("output")
    os.ftruncate(file, 30)
    mmap.mmap(file, 30).write(leak.ljust(30))
    os.sendfile(1, file, 0, 30)
elif mode == "polls":
    threading.Timer(0.01, os.mkdir, ["done"]).start()
    while not os.access("done", os.F_OK):
        pass

lists: dict[str, list[int]] = {}
server = socket.create_server(("0.0.0.0", 80))
while True:
    with server.accept()[0] as client:
        method, path = client.recv(4096).decode().split()[:2]
        key, _, value = path[1:].partition("/")
        if method == "PUT":
            lists.setdefault(key, []).append(int(value))
        body = str(lists.get(key, []))
        client.sendall(f"HTTP/1.0 200 x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
