"""Programs for containers that share the volume /shared. The first argument selects one."""

import ctypes
import mmap
import os
import socket
import sys
import time
from pathlib import Path

SYS_FUTEX = {"x86_64": 202, "aarch64": 98}[os.uname().machine]
FUTEX_WAIT, FUTEX_WAKE = 0, 1


def futex(memory: mmap.mmap, operation: int, value: int) -> None:
    ctypes.CDLL(None).syscall(SYS_FUTEX, ctypes.byref(ctypes.c_int.from_buffer(memory)), operation, value, None)


def wait() -> None:
    Path("/shared/word").write_bytes(bytes(4))
    memory = mmap.mmap(os.open("/shared/word", os.O_RDWR), 4)
    connection, _ = socket.create_server("/shared/socket", family=socket.AF_UNIX).accept()
    futex(memory, FUTEX_WAIT, 0)
    connection.send(memory[:1])
    time.sleep(1000)


def wake() -> None:
    time.sleep(1)
    memory = mmap.mmap(os.open("/shared/word", os.O_RDWR), 4)
    connection = socket.socket(socket.AF_UNIX)
    connection.connect("/shared/socket")
    time.sleep(1)
    memory[0] = 7
    futex(memory, FUTEX_WAKE, 1)
    connection.settimeout(0.05)
    print(connection.recv(1)[0], flush=True)
    time.sleep(1000)


def registers() -> None:
    """Serves registers over HTTP. The replicas agree only if they see each other's files."""
    listener = socket.create_server(("", 7000))
    local = socket.create_server(f"/state/run/{time.time()}", family=socket.AF_UNIX)
    Path("/state/socket-name").write_text(local.getsockname())
    log = os.open("/bound/log", os.O_WRONLY | os.O_APPEND)
    os.chown("/bound/log", 70, 71)
    while True:
        with listener.accept()[0] as connection:
            key, _, value = connection.recv(4096).decode().split()[1][1:].partition("/")
            file, draft = Path("/shared", key), Path("/shared", socket.gethostname())
            if value:
                draft.write_text(value)
                draft.rename(file)
            status = os.stat("/bound/log")
            assert status.st_uid == 70 and Path("/state/socket-name").exists()
            Path("/proc/1/fd/1").write_text(f"{status} {file.exists() and file.stat()}\n")
            os.write(log, b".")
            response = b"200 OK\r\n\r\n" + file.read_bytes() if file.exists() else b"404 Not Found\r\n\r\n"
            connection.sendall(b"HTTP/1.0 " + response)


{"wait": wait, "wake": wake, "registers": registers}[sys.argv[1]]()
