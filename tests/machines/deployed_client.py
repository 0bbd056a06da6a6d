"""Checks that the worker of `deployed.py` pays every accepted order."""

import sys

from squall_client import History, HttpClient, final_check, operation, unique


class Shop(HttpClient):
    @operation(order=unique())
    def buy(self, order: int) -> None:
        if not self.post(f"/add/{order}").body:
            raise ConnectionError("the response is incomplete")

    @final_check(within_s=60)
    def accepted_orders_are_paid(self, history: History) -> None:
        unpaid = {call.args["order"] for call in history.ok("buy")} - set(self.get("/paid/").json())
        assert not unpaid


Shop(sys.argv[1]).serve()
