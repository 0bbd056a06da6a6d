"""Tests that the shop pays each order exactly once."""

import sys
from collections import Counter

from squall_client import (
    History,
    HttpClient,
    choice,
    final_check,
    invariant,
    operation,
    unique,
)


class Shop(HttpClient):
    @operation(weight=10, order=unique(), cents=choice(range(1, 1000)))
    def buy(self, order: int, cents: int) -> None:
        self.post("/orders", json={"id": order, "cents": cents})

    @invariant
    def no_order_is_paid_twice(self) -> None:
        payments = Counter(self.get("/payments").json())
        paid_twice = [order for order, count in payments.items() if count > 1]
        assert not paid_twice

    @final_check(within_s=60)
    def accepted_orders_are_paid(self, history: History) -> None:
        unpaid = {call.args["order"] for call in history.ok("buy")} - set(self.get("/payments").json())
        assert not unpaid


Shop(sys.argv[1]).serve()
