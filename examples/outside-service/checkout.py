"""A shop that charges each order through a payment API. It has a planted bug: a retry gets a new idempotency key."""

import json
import ssl
import uuid
from http.client import HTTPException, HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

ATTEMPTS = 3
context = ssl.create_default_context(cafile=Path(__file__).with_name("certificate.pem"))


def charge(order: int) -> bool:
    for _ in range(ATTEMPTS):
        key = str(uuid.uuid4())
        connection = HTTPSConnection("api.payments.example", timeout=30, context=context)
        try:
            connection.request("POST", "/charges", json.dumps({"order": order}), {"Idempotency-Key": key})
            return connection.getresponse().status == 200
        except (OSError, HTTPException) as error:
            print(f"the charge of order {order} failed: {error!r}", flush=True)
        finally:
            connection.close()
    return False


class Shop(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """POST /orders/7 pays for order 7."""
        self.send_response(201 if charge(int(self.path.removeprefix("/orders/"))) else 502)
        self.send_header("Content-Length", "0")
        self.end_headers()


ThreadingHTTPServer(("", 8000), Shop).serve_forever()
