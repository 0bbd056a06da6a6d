"""An HTTP register store on port 80. `behaviors.py HABIT` selects one correct or buggy behavior seen in real servers."""

import ctypes
import mmap
import os
import signal
import socket
import sys
import threading
import time

habit = sys.argv[1]
libc = ctypes.CDLL(None)
values = {}
# With "many-files", the log does not show its values as text.
ENCODING = bytes.maketrans(b"0123456789!#$%&()*+,", b"!#$%&()*+,0123456789") if habit == "many-files" else None


def start():
    if habit == "pid-file":
        if os.path.exists("pid") and os.path.exists("/proc/" + os.readlink("pid")):
            sys.exit("already running")
        os.symlink(str(os.getpid()), "new")
        os.rename("new", "pid")
        signal.signal(signal.SIGTERM, lambda *_: (print("stopped in order", flush=True), os._exit(0)))
    elif habit == "shares-memory":
        cache = mmap.mmap(-1, 32 << 20)
        for _ in range(8):
            if os.fork() == 0:
                cache[::4096]
                signal.pause()
    elif habit == "hoards":
        values["hoard"] = b"x" * (256 << 20)
    elif habit == "fills-disk":
        with open("/tmp/large", "wb") as file:
            while True:
                file.write(bytes(1 << 20))
    elif habit == "floods":
        while True:
            os.write(1, b"x" * 9999 + b"\n")
    elif habit == "needs-io-uring" and libc.syscall(425, 8, ctypes.create_string_buffer(120)) < 0:
        sys.exit(1)
    elif habit in ("probes-io-uring", "misses-io-uring") and libc.syscall(425, 8, ctypes.create_string_buffer(120)) < 0:
        time.sleep(0.01)
        sys.exit("bad configuration" if habit == "probes-io-uring" else "no ring: Function not implemented")
    elif habit == "has-certificate" and time.gmtime()[:3] != (2031, 5, 17):
        sys.exit("certificate is not yet valid")
    elif habit == "boots-for-ever":
        print("loading", flush=True)
        while True:
            os.stat(".")
    elif habit == "tells-time":
        threading.Timer(0.1, lambda: print("second", int(time.time()), flush=True)).start()


start()
PATH = {"home": os.path.expanduser("~/log"), "home-unsynced": os.path.expanduser("~/log"), "shm": "/dev/shm/log"}.get(habit, "log")
counters = [os.open(f"counter-{name}", os.O_WRONLY | os.O_CREAT) for name in "abcdef" if habit == "many-files"]
log = os.open(PATH, os.O_RDWR | os.O_CREAT)
if habit == "mprotect":
    os.ftruncate(log, 1 << 16)
    libc.mmap.restype = ctypes.c_void_p
    mapping = libc.mmap(None, ctypes.c_size_t(1 << 16), mmap.PROT_READ, mmap.MAP_SHARED, log, ctypes.c_long(0))
    libc.mprotect(ctypes.c_void_p(mapping), ctypes.c_size_t(1 << 16), mmap.PROT_READ | mmap.PROT_WRITE)
os.fsync(log)
# Recovery ends at the first hole, and drops a torn line.
text = os.read(log, 1 << 24).translate(ENCODING).split(b"\0")[0]
assert habit != "whole-records" or len(text) % 32 == 0, "a record is torn within a block"
end = text.rfind(b"\n") + 1
values.update(line.split() for line in text[:end].decode().splitlines())
values.update((name[5:], os.getxattr(log, name).decode()) for name in os.listxattr(log))


def sync():
    try:
        os.fsync(log)
    except OSError:
        if habit in ("ignores-errors", "syncs-late", "many-files"):
            return
        if habit != "retries-sync":
            raise
        time.sleep(0.002)
        sync()


def write(key, value):
    global end
    line = f"{key} {value}\n".encode().rjust({"retries-sync": 4096, "pages": 4096, "whole-records": 32}.get(habit, 0))
    if habit == "attributes":
        os.setxattr(log, "user." + key, value.encode())
    elif habit == "mprotect":
        ctypes.memmove(mapping + end, line, len(line))
    elif habit == "slow":
        time.sleep(1.1)
    elif os.pwrite(log, line.translate(ENCODING), end) < len(line):
        sys.exit("the disk is full")
    end += len(line)
    if habit == "many-files":
        for counter in counters:
            os.write(counter, b".")
    if habit == "syncs-late":
        threading.Timer(0.05, sync).start()
    elif habit != "home-unsynced":
        sync()
    values[key] = value


def answer(request):
    key, *value = request.split(" ")[1][1:].split("/")
    if habit == "needs-headers" and not ("\r\nAuthorization: secret\r\n" in request and (f"\r\nKey: {key}\r\n" in request) == bool(value)):
        return "403 Forbidden", ""
    if value and habit == "read-only":
        return "503 Read only", ""
    if value:
        write(key, value[0])
        return "200 OK", ""
    if key not in values and habit == "needs-headers":
        return "200 OK", "Error: no rows"
    return ("200 OK", values[key]) if key in values else ("404 Missing", "")


listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as connection:
        try:
            request = connection.recv(4096).decode()
        except ConnectionError:
            continue
        if request:
            status, body = answer(request)
            try:
                connection.sendall(f"HTTP/1.0 {status}\r\n\r\n{body}".encode())
            except ConnectionError:
                pass
