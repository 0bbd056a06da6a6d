"""A list server with one kind of state that a snapshot cannot hold. The argument selects it."""

import ctypes
import fcntl
import os
import select
import socket
import sys
import threading
import time

libc = ctypes.CDLL("librt.so.1")
mode = sys.argv[1]
own = socket.socket(type=socket.SOCK_DGRAM)
if mode == "scan":
    libc.getdents64(os.open(".", os.O_RDONLY), ctypes.create_string_buffer(32), 32)
elif mode == "closed-queue":
    os.close(libc.mq_open(b"/own", os.O_RDWR | os.O_CREAT, 0o600, None))
elif mode == "unlinked-queue":
    libc.mq_open(b"/own", os.O_RDWR | os.O_CREAT, 0o600, None)
    libc.mq_unlink(b"/own")
elif mode == "mapped-lock":
    with open("locked", "w+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        libc.mmap(None, 4096, 1, 1, file.fileno(), 0)
elif mode == "nested-epoll":
    outer, inner = select.epoll(), select.epoll()
    inner.register(os.eventfd(1), select.EPOLLIN)
    outer.register(inner, select.EPOLLIN | select.EPOLLET)
    outer.poll(0)
elif mode == "lost-directory":
    os.mkdir("gone")
    os.chdir("gone")
    os.rmdir("../gone")
elif mode == "private-thread":
    threading.Thread(target=lambda: libc.unshare(0x200) or time.sleep(900)).start()  # CLONE_FS
elif mode == "peek":
    own.setsockopt(socket.SOL_SOCKET, 42, 0)  # SO_PEEK_OFF
elif mode == "cork":
    own.setsockopt(socket.IPPROTO_UDP, 1, 1)  # UDP_CORK
elif mode == "filter":
    drop_all = ctypes.c_uint64(6)
    own.setsockopt(socket.SOL_SOCKET, 26, (ctypes.c_uint64 * 2)(1, ctypes.addressof(drop_all)))  # SO_ATTACH_FILTER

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
