"""An API that records payments in a ledger service: checkout.py api|ledger|cache FLAW

retries   the API repeats a payment whose response it has missed
leaks     the API never frees the slot of a failed call
swallows  the API reports success for a payment that has failed
gives-up  after one failure, the API reports success for everything
throttles the API is correct, and reports an outage with status 429

The cache answers PING, in a protocol other than HTTP.
"""

import http.client
import os
import socket
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer, ThreadingHTTPServer

ROLE, FLAW = sys.argv[1:]
slots = threading.Semaphore(3)
has_given_up = threading.Event()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1" if ROLE == "api" else "HTTP/1.0"
    wbufsize = -1

    def log_message(self, *_):
        pass

    def respond(self):
        status, body = (api if ROLE == "api" else ledger)(self.command, self.path)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    do_GET = do_POST = do_DELETE = respond


def ledger(method, path):
    """POST /ORDER adds a payment, GET /ORDER counts them, and DELETE / removes all."""
    if method == "DELETE":
        os.ftruncate(file, 0)
        payments.clear()
    elif method == "POST":
        os.write(file, path.encode() + b"\n")
        payments.append(path)
    os.fsync(file)
    return 200, str(len(payments) if path == "/all" else payments.count(path)).encode()


def api(method, path):
    if path == "/boom":
        return 500, b""
    if has_given_up.is_set():
        return 200, b"0"
    if not slots.acquire(timeout=5):
        return 503, b"no free slot"
    for _ in range(3 if FLAW == "retries" else 1):
        try:
            connection = http.client.HTTPConnection("ledger", 81, timeout=1)
            connection.request(method, path)
            body = connection.getresponse().read()
        except (OSError, http.client.HTTPException) as error:
            print("the ledger has failed:", repr(error))
        else:
            slots.release()
            return 200, body
    if FLAW != "leaks":
        slots.release()
    if FLAW == "gives-up":
        has_given_up.set()
    if FLAW == "throttles":
        return 429, b""
    return (200, b"") if FLAW == "swallows" and method == "POST" else (503, b"")


if ROLE == "cache":
    listener = socket.create_server(("", 6379))
    while True:
        with listener.accept()[0] as peer:
            peer.recv(99)
            peer.sendall(b"+PONG\r\n")
if ROLE == "api":
    ThreadingHTTPServer(("", 8000), Handler).serve_forever()
file = os.open("payments", os.O_RDWR | os.O_CREAT | os.O_APPEND)
payments = os.pread(file, 1 << 24, 0).decode().split("\n")[:-1]
os.ftruncate(file, sum(len(path) + 1 for path in payments))
os.fsync(os.open(".", os.O_RDONLY))
HTTPServer(("", 81), Handler).serve_forever()
