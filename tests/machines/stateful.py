"""A list server that creates many kinds of kernel state while it boots, and uses that state on its tenth request.

It sends its observations to its peer, so that they affect the run's digest. The argument adds another kind of state.
"""

import ctypes
import fcntl
import json
import mmap
import multiprocessing
import os
import resource
import select
import signal
import socket
import sys
import threading
import time
from collections.abc import Iterator

libc = ctypes.CDLL(None)
libc.shmat.restype = ctypes.c_void_p
IO_SETUP, IO_DESTROY, IOPRIO_SET, IOPRIO_GET = {"x86_64": (206, 207, 251, 252), "aarch64": (0, 1, 30, 31)}[os.uname().machine]
KINDS = []
kind = KINDS.append


def child(work):
    process = os.fork()
    if process == 0:
        os._exit(work() or 0)
    return process


@kind
def files():
    for name in "bca":
        os.mkdir(name)
    os.symlink("b", "link")
    kept, removed = (os.open(name, os.O_RDWR | os.O_CREAT, 0o640) for name in ("c/kept", "removed"))
    for file in kept, removed:
        os.write(file, b"0123456789")
        os.lseek(file, 3, os.SEEK_SET)
    os.link("c/kept", "twin")
    os.unlink("removed")
    copy, mapped = os.dup(kept), mmap.mmap(kept, 10)
    yield
    mapped[3:4] = b"x"
    os.mkdir("new")
    described = [tuple(os.lstat(name)) for name in ("twin", "link", "new", __file__)]
    yield os.listdir(), described, os.read(kept, 2), os.read(copy, 2), os.read(removed, 9), os.get_inheritable(copy)


@kind
def locks():
    ways = {"whole": fcntl.flock, "bytes": fcntl.lockf}
    for name, lock in ways.items():
        lock(os.open(name, os.O_RDWR | os.O_CREAT), fcntl.LOCK_EX)

    def count_refusals():
        refusals = 0
        for name, lock in ways.items():
            try:
                lock(os.open(name, os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                refusals += 1
        return refusals

    yield
    yield os.waitpid(child(count_refusals), 0)


@kind
def family():
    shared, turn = mmap.mmap(-1, 1 << 20), multiprocessing.get_context("fork").Semaphore(0)
    segment = libc.shmat(libc.shmget(7, 4096, 0o1600), None, 0)
    ctypes.memmove(segment, b"old", 3)
    shared[9000:9003] = b"old"

    def answer():
        turn.acquire()
        shared[9003:9063] = f"{os.getpid()} {os.getppid()} {os.getpgrp()} {os.getsid(0)}".encode().ljust(60)
        ctypes.memmove(segment + 3, b"new", 3)

    def daemon():
        os.setsid()
        child(answer)
        return 5

    zombie, sleeper = child(daemon), child(lambda: os.execvp("sleep", ["sleep", "900"]))
    yield
    turn.release()
    time.sleep(0.01)
    with open(f"/proc/{sleeper}/cmdline") as line:
        yield shared[9000:9063], ctypes.string_at(segment), os.waitpid(zombie, 0), line.read()


@kind
def connections():
    listener, pairs = socket.create_server(("127.0.0.1", 0)), [socket.socketpair(), socket.socketpair()]
    pairs += [(socket.create_connection(listener.getsockname()), listener.accept()[0]) for _ in range(3)]
    for one, _ in pairs:
        one.send(b"old")
    pairs[1][0].close()
    pairs[2][0].close()
    pairs[3][0].shutdown(socket.SHUT_WR)
    named, datagrams = socket.create_server("a/socket", family=socket.AF_UNIX), socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind(("127.0.0.1", 99))
    yield
    for one in pairs[0][0], pairs[3][1], pairs[4][0]:
        one.send(b"new")
    socket.socket(socket.AF_UNIX).connect("a/socket")
    datagrams.sendto(b"new", ("127.0.0.1", 99))
    found = [(other.recv(3), other.recv(3)) for _, other in pairs]
    yield found, pairs[3][0].recv(3), named.accept()[0].getsockname(), datagrams.recv(3)


@kind
def multipath_listener():
    # Like Go, fall back to TCP on a kernel without Multipath TCP (protocol 262).
    try:
        listener = socket.socket(proto=262)
    except OSError:
        listener = socket.socket()
    listener.bind(("127.0.0.1", 98))
    listener.listen()
    pairs = [(socket.create_connection(listener.getsockname()), listener.accept()[0])]
    yield
    pairs.append((socket.create_connection(listener.getsockname()), listener.accept()[0]))
    for one, _ in pairs:
        one.send(b"new")
    yield [other.recv(3) for _, other in pairs], listener.getsockopt(socket.SOL_SOCKET, socket.SO_PROTOCOL)


@kind
def events():
    epoll, counters, (reader, writer) = select.epoll(), [os.eventfd(0) for _ in range(4)], os.pipe()
    for counter in counters:
        epoll.register(counter, select.EPOLLIN | select.EPOLLET)
    os.eventfd_write(counters[0], 1)
    epoll.poll(0)
    for nth in 3, 1:
        os.eventfd_write(counters[nth], 20 + nth)
    os.write(writer, b"old")
    os.close(writer)
    timer = libc.timerfd_create(time.CLOCK_MONOTONIC, 0)
    libc.timerfd_settime(timer, 0, (ctypes.c_long * 4)(0, 10**7, 0, 10**7), None)
    ring = ctypes.c_ulong()
    libc.syscall(IO_SETUP, 8, ctypes.byref(ring))
    yield
    os.eventfd_write(counters[2], 1)
    destroyed = libc.syscall(IO_DESTROY, ring)
    yield epoll.poll(0), os.eventfd_read(counters[3]), os.read(reader, 9), os.read(reader, 9), os.read(timer, 8), destroyed


@kind
def signals_and_threads():
    seen = []
    for number in signal.SIGUSR1, signal.SIGUSR2, signal.SIGALRM:
        signal.signal(number, lambda number, _: seen.append(number))
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1, signal.SIGUSR2])
    signal.raise_signal(signal.SIGUSR1)
    signal.setitimer(signal.ITIMER_REAL, 0.05, 0.05)
    thread = threading.Thread(target=lambda: seen.append(libc.sigsuspend(bytes(128)) + threading.get_native_id()))
    thread.start()
    os.umask(0o27)
    resource.setrlimit(resource.RLIMIT_MSGQUEUE, (5, 7))
    yield
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.pthread_kill(thread.ident, signal.SIGUSR2)
    thread.join()
    yield seen, signal.sigpending(), os.umask(0), resource.getrlimit(resource.RLIMIT_MSGQUEUE)


@kind
def interrupted_wait() -> Iterator[object]:
    """Blocks in a call that the kernel restarts only if the signal's handler asks for it."""
    held, wanted = (os.open("contended", os.O_RDWR | os.O_CREAT) for _ in range(2))
    fcntl.flock(held, fcntl.LOCK_EX)
    signal.signal(signal.SIGWINCH, lambda *_: None)
    results = []

    def lock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, signal.valid_signals() - {signal.SIGWINCH})
        results.append(libc.flock(wanted, fcntl.LOCK_EX))

    thread = threading.Thread(target=lock)
    thread.start()
    yield
    signal.pthread_kill(thread.ident, signal.SIGWINCH)
    thread.join()
    yield results


@kind
def seals_and_settings() -> Iterator[object]:
    sealed, unsealed = (os.memfd_create("own", os.MFD_ALLOW_SEALING) for _ in range(2))
    os.write(sealed, b"old")
    os.fchmod(sealed, 0o640)
    mapped = mmap.mmap(sealed, 3)
    fcntl.fcntl(sealed, fcntl.F_ADD_SEALS, fcntl.F_SEAL_GROW | 0x10)  # F_SEAL_FUTURE_WRITE
    own = socket.socket()
    own.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 7)
    os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    libc.prctl(29, 777)  # PR_SET_TIMERSLACK
    libc.syscall(IOPRIO_SET, 1, 0, 3 << 13)
    scanned, entries = os.open("c", os.O_RDONLY), ctypes.create_string_buffer(4096)
    libc.getdents64(scanned, entries, 4096)
    yield
    mapped[:] = b"new"
    seals = [fcntl.fcntl(file, fcntl.F_GET_SEALS) for file in (sealed, unsealed)]
    settings = own.getsockopt(socket.IPPROTO_IP, socket.IP_TTL), os.sched_getscheduler(0), libc.prctl(30), libc.syscall(IOPRIO_GET, 1, 0)
    yield seals, os.fstat(sealed).st_mode, settings, libc.getdents64(scanned, entries, 4096)


@kind
def dual_stack() -> Iterator[object]:
    listener = socket.create_server(("", 97), family=socket.AF_INET6, dualstack_ipv6=True)
    pairs = [(socket.create_connection((host, 97)), listener.accept()[0]) for host in ("::1", "127.0.0.1")]
    pairs[0][0].setsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, b"reno")
    yield
    pairs += [(socket.create_connection((host, 97)), listener.accept()[0]) for host in ("::1", "127.0.0.1")]
    for one, _ in pairs:
        one.send(b"new")
    congestion = pairs[0][0].getsockopt(socket.IPPROTO_TCP, socket.TCP_CONGESTION, 16)
    yield [(other.recv(3), other.getpeername()) for _, other in pairs], congestion


@kind
def protected_memory() -> Iterator[object]:
    """Uses protection keys and guard pages where the machine has them. The kernel respects both in a `write`."""
    areas = [mmap.mmap(-1, 8192, mmap.MAP_PRIVATE) for _ in range(3)]
    keyed, guarded, locked = (ctypes.c_void_p(ctypes.addressof(ctypes.c_char.from_buffer(area))) for area in areas)
    for area in areas:
        area[5000] = 1
    freed, key = libc.pkey_alloc(0, 0), libc.pkey_alloc(0, 1)  # PKEY_DISABLE_ACCESS
    libc.pkey_free(freed)
    libc.pkey_mprotect(keyed, 8192, 3, key)
    libc.madvise(guarded, 4096, 102)  # MADV_GUARD_INSTALL
    libc.mlock(locked, 8192)
    libc.prctl(41, 1, 0, 0, 0)  # PR_SET_THP_DISABLE
    named = os.memfd_create("own name")
    yield
    _, writer = os.pipe()
    # The kernel refuses to discard locked pages.
    results = libc.write(writer, keyed, 1), libc.write(writer, guarded, 1), libc.madvise(locked, 8192, mmap.MADV_DONTNEED)
    yield results, [libc.pkey_alloc(0, 0) for _ in range(2)], libc.prctl(42, 0, 0, 0, 0), os.readlink(f"/proc/self/fd/{named}")


@kind
def further() -> Iterator[None]:
    if sys.argv[1] == "watches":
        libc.inotify_init()
    if sys.argv[1] == "restricts-itself":
        libc.syscall(446, -1, 0)  # landlock_restrict_self
    if sys.argv[1] == "hides":
        libc.prctl(4, 0, 0, 0, 0)  # PR_SET_DUMPABLE
    # Snapshots do not capture the PID in SO_PEERCRED.
    own, _other = socket.socketpair()
    yield
    knows_peer = own.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED) == os.getpid()
    assert sys.argv[1] != "needs-its-peer" or knows_peer
    assert libc.prctl(3) == (sys.argv[1] != "hides")  # PR_GET_DUMPABLE
    if sys.argv[1] == "prints-its-peer":
        print(f"knows its peer: {knows_peer}")
    yield


states, lists = [make() for make in KINDS], {}
for state in states:
    next(state)
server = socket.create_server(("0.0.0.0", 80))
for count in range(10**9):
    with server.accept()[0] as client:
        method, path = client.recv(4096).decode().split()[:2]
        if count == 10:
            found = repr([next(state) for state in states]).encode()
            socket.socket(type=socket.SOCK_DGRAM).sendto(found, ("n2", 9))
            print("found", found)
        key, _, value = path[1:].partition("/")
        if method == "PUT":
            lists.setdefault(key, []).append(int(value))
        body = json.dumps(lists.get(key, []))
        client.sendall(f"HTTP/1.0 200 x\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
