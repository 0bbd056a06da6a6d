"""Ordinary integration tests of checkout.py, which know nothing of faults. Both pytest and unittest can run them."""

import http.client
import os
import socket
import time
import unittest
import uuid

# One connection outlives the tests, as that of a session does.
api = http.client.HTTPConnection("localhost", 8000, timeout=10)


def call(method, path, status=200):
    try:
        api.request(method, path)
        response = api.getresponse()
        body = response.read().decode()
    except Exception:
        api.close()
        raise
    assert response.status == status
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


class ManyWithOneOrder(unittest.TestCase):
    tearDown = Wiping.tearDown


for number in range(20):
    setattr(ManyWithOneOrder, f"test_{number}", Wiping.test_a_fixed_order_is_paid_once)


class CleansUpOnSuccess(unittest.TestCase):
    def test_an_order_stays_paid(self):
        call("POST", "/kept")
        time.sleep(0.3)
        self.assertEqual(call("GET", "/kept"), "1")
        call("DELETE", "/")


def pay_once():
    order = f"/{uuid.uuid4()}"
    call("POST", order)
    assert call("GET", order) == "1"


class WithFixture(unittest.TestCase):
    def setUp(self):
        with socket.create_connection(("cache", 6379), timeout=5) as cache:
            cache.sendall(b"PING\r\n")
            self.assertEqual(cache.makefile("rb").read(), b"+PONG\r\n")

    def test_payment(self):
        pay_once()


class SlowRunner(unittest.TestCase):
    def test_payments(self):
        time.sleep(0.1)
        self.addCleanup(time.sleep, 0.1)
        for _ in range(20):
            pay_once()


class Polling(unittest.TestCase):
    def test_payment(self):
        call("GET", "/none")
        time.sleep(0.1)
        pay_once()


class ExpectsError(unittest.TestCase):
    def test_payment(self):
        call("GET", "/boom", 500)
        pay_once()


class Skipping(unittest.TestCase):
    def test_payment(self):
        try:
            call("GET", "/none")
        except AssertionError:
            self.skipTest("the service is down")
        pay_once()


class Steps(unittest.TestCase):
    def test_1_pay(self):
        Steps.order = f"/{uuid.uuid4()}"
        call("POST", Steps.order)

    def test_2_read(self):
        self.assertEqual(call("GET", Steps.order), "1")


class Paging(unittest.TestCase):
    def test_all_fit_on_one_page(self):
        self.assertLess(int(call("GET", "/all")), 15)


class InProcess(unittest.TestCase):
    def test_arithmetic(self):
        self.assertEqual(sum([1, 2]), 3)


class Surroundings(unittest.TestCase):
    def test_sees_packages_and_no_results(self):
        __import__("users_own_module")
        self.assertNotIn("results", os.listdir())
        pay_once()


class Subtests(unittest.TestCase):
    def test_nonsense(self):
        with self.subTest("none"):
            self.assertEqual(call("GET", "/none"), "eight")


class Broken(unittest.TestCase):
    def test_nonsense(self):
        self.assertEqual(call("GET", "/none"), "seven")


if __name__ == "__main__":
    unittest.main()
