"""Ordinary integration tests of checkout.py, which know nothing of faults. Both pytest and unittest can run them."""

import http.client
import time
import unittest
import uuid

# One connection outlives the tests, as that of a session does.
api = http.client.HTTPConnection("localhost", 8000, timeout=10)


def call(method, path):
    try:
        api.request(method, path)
        response = api.getresponse()
        body = response.read().decode()
    except Exception:
        api.close()
        raise
    assert response.status == 200
    return body


class Ordinary(unittest.TestCase):
    def test_an_order_is_paid_once(self):
        order = f"/{uuid.uuid4()}"
        call("POST", order)
        self.assertEqual(call("GET", order), "1")

    def test_a_new_order_is_unpaid(self):
        self.assertEqual(call("GET", f"/{uuid.uuid4()}"), "0")


class Fragile(unittest.TestCase):
    def test_the_first_order(self):
        self.assertEqual(call("POST", "/first"), "1")

    def test_the_total_grows(self):
        before = int(call("GET", "/all"))
        call("POST", f"/{uuid.uuid4()}")
        self.assertEqual(int(call("GET", "/all")), before + 1)

    def test_it_is_quick(self):
        began = time.monotonic()
        call("GET", "/none")
        self.assertLess(time.monotonic() - began, 0.15)


class Wiping(unittest.TestCase):
    def tearDown(self):
        call("DELETE", "/")

    def test_a_fixed_order_is_paid_once(self):
        call("POST", "/fixed")
        self.assertEqual(call("GET", "/fixed"), "1")


class Broken(unittest.TestCase):
    def test_nonsense(self):
        self.assertEqual(call("GET", "/none"), "seven")


if __name__ == "__main__":
    unittest.main()
