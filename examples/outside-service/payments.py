"""A mock of a payment API. As at real providers, a request that repeats an idempotency key gets the first response."""

import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

charges: dict[str, dict[str, Any]] = {}
lock = threading.Lock()


class Payments(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """POST /charges takes a charge such as {"order": 7}."""
        charge = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        with lock:
            key = self.headers.get("Idempotency-Key") or f"none-{len(charges)}"
            if key not in charges:
                print(f"charged order {charge['order']}", flush=True)
            first = charges.setdefault(key, charge)
        self.respond(200 if first == charge else 422, first)

    def do_GET(self) -> None:
        """GET /charges lets the test read the ledger."""
        with lock:
            ledger = list(charges.values())
        self.respond(200, ledger)

    def respond(self, status: int, body: object) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(Path(__file__).with_name("certificate.pem"), Path(__file__).with_name("key.pem"))
secure, plain = (ThreadingHTTPServer(("", port), Payments) for port in (443, 80))
# A handshake in `accept` would let one silent connection block all others.
secure.socket = context.wrap_socket(secure.socket, server_side=True, do_handshake_on_connect=False)
threading.Thread(target=plain.serve_forever).start()
secure.serve_forever()
