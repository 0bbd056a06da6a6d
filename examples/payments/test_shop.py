"""An ordinary integration test of the shop, which must be running."""

import json
import random
import time
from urllib.request import Request, urlopen

SHOP = "http://localhost:8000"


def test_an_order_is_paid() -> None:
    order = random.randrange(10**12)
    body = json.dumps({"id": order, "cents": 500}).encode()
    urlopen(Request(f"{SHOP}/orders", body, {"Content-Type": "application/json"}), timeout=10).close()
    for _ in range(50):
        with urlopen(f"{SHOP}/payments", timeout=10) as response:
            if order in json.load(response):
                return
        time.sleep(0.1)
    raise AssertionError(f"the order {order} was not paid")
