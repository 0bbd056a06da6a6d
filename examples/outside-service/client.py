"""Tests that the shop charges each order once, by reading the mock's ledger."""

import sys
from collections import Counter

from squall_client import History, HttpClient, final_check, operation, unique


class Shop(HttpClient):
    @operation(order=unique())
    def buy(self, order: int) -> None:
        self.post(f"/orders/{order}")

    @final_check(within_s=10)
    def orders_are_charged_once(self, history: History) -> None:
        charges = Counter(charge["order"] for charge in HttpClient("payments:80").get("/charges").json())
        charged_twice = [order for order, count in charges.items() if count > 1]
        assert not charged_twice
        unpaid = {call.args["order"] for call in history.ok("buy")} - set(charges)
        assert not unpaid


Shop(sys.argv[1]).serve()
