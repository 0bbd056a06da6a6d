"""Linux inter-process guarantees. `linux_parity.py GUARANTEE ROLE HOST PORT` prints what one side observes, native or simulated.

The peer listens on the port, and prints "ready" when it may be killed. The observer connects to it.
"""

import ctypes
import errno
import os
import signal
import socket
import sys
import time

promise, role, host, port = sys.argv[1:]
ADDRESS = (host, int(port))
MESSAGE = bytes(range(250)) * 800


def observe(*words):
    print("observed:", role, *words, flush=True)


def outcome(call):
    try:
        return call() or "done"
    except OSError as error:
        return errno.errorcode.get(error.errno, "timeout")


def wait_for(condition):
    for _ in range(3000):
        if result := condition():
            return result
        time.sleep(0.01)
    sys.exit("nothing came")


def connect():
    def attempt():
        connection = socket.socket()
        return connection if connection.connect_ex(ADDRESS) == 0 else connection.close()

    return wait_for(attempt)


def accept():
    return socket.create_server(ADDRESS).accept()[0]


def kill_peer():
    if os.path.exists("started"):
        observe("binds without SO_REUSEADDR:", outcome(lambda: socket.socket().bind(ADDRESS)))
        return observe("binds with it:", outcome(lambda: socket.create_server(ADDRESS).close()))
    open("started", "w").close()
    listener = socket.create_server(ADDRESS)
    quiet, unread = listener.accept()[0], listener.accept()[0]
    quiet.sendall(b"half")
    unread.recv(1)
    print("ready", flush=True)
    signal.pause()


def kill_observer():
    quiet, unread = connect(), connect()
    unread.sendall(b"two")
    observe("reads", quiet.recv(9), "and then", outcome(lambda: repr(quiet.recv(9))))
    observe("reads where the peer had not:", outcome(lambda: repr(unread.recv(9))))
    quiet.close()
    wait_for(lambda: socket.socket().connect_ex(ADDRESS) == errno.ECONNREFUSED)
    observe("is refused")


def window_peer():
    with accept():
        observe("does not read")
        signal.pause()


def window_observer():
    connection, sent = connect(), 0
    connection.settimeout(0.3)
    while isinstance(count := outcome(lambda: connection.send(MESSAGE)), int):
        sent += count
    observe("meets a", count, "between 64 KiB and 8 MiB:", 64 << 10 < sent < 8 << 20)


def parts_peer():
    listener = socket.create_server(ADDRESS)
    for _ in range(5):
        with listener.accept()[0] as connection:
            connection.sendall(MESSAGE * 4)
    observe("has sent")


def parts_observer():
    def parts():
        with connect() as connection:
            return list(iter(lambda: connection.recv(1 << 20), b""))

    messages = [parts() for _ in range(5)]
    observe("gets all bytes:", all(b"".join(parts) == MESSAGE * 4 for parts in messages))
    observe("gets less than 200,000 at once:", any(len(parts[0]) < len(MESSAGE) for parts in messages))


def machine_peer():
    """Daemonizes, and creates a PID file, System V shared memory and a child process."""
    if os.fork():
        os._exit(0)
    os.setsid()
    listener, libc = socket.create_server(ADDRESS), ctypes.CDLL(None)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    memory, child = libc.shmget(0, 4096, 0o600), os.fork()
    if not child:
        signal.alarm(60)
        signal.pause()
    with open("new", "w") as file:
        file.write(f"{os.getpid()} {child} {memory}")
    os.rename("new", "pid")
    observe("gets SIGTERM from another process:", signal.sigtimedwait([signal.SIGTERM], 60).si_pid != os.getpid())
    observe("sees its child end by signal", os.waitpid(child, 0)[1])
    listener.close()


def machine_observer():
    wait_for(lambda: os.path.exists("pid"))
    with open("pid") as file:
        server, child, memory = map(int, file.read().split())
    with open(f"/proc/{server}/cmdline") as file:
        observe("finds the", file.read().split("\0")[-4], "which runs as itself:", os.path.samefile(f"/proc/{server}/exe", "/proc/self/exe"))
    observe("removes its shared memory:", ctypes.CDLL(None).shmctl(memory, 0, None))
    os.kill(child, signal.SIGKILL)
    os.kill(server, signal.SIGTERM)


globals()[f"{promise}_{role}"]()
# A simulated server must keep running; a native one must exit.
if host != "127.0.0.1":
    time.sleep(600)
