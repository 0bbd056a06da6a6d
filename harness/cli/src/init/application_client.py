"""The test of an application: what its users do, and what must be true. Squall provides the squall_client module.

A failed assert is a bug of the application. Any other exception is an error of the call, as is normal during faults.
Several copies of this program run at once, so keep no test state in it. For other protocols than HTTP, derive from
Client and implement connect().
"""

import sys

from squall_client import History, HttpClient, final_check, invariant, operation, unique


class MyApplication(HttpClient):
    @operation(item=unique())
    def create(self, item: int) -> None:
        """EDIT: something that a user does. Arguments can also come from choice, result_of and argument_of."""
        self.post("/items", json={"id": item})

    @invariant
    def items_are_distinct(self) -> None:
        """EDIT: a rule that holds at any time, even during faults."""
        items = self.get("/items").json()
        duplicates = {item for item in items if items.count(item) > 1}
        assert not duplicates

    @final_check(within_s=30)
    def created_items_exist(self, history: History) -> None:
        """EDIT: a rule that holds soon after the faults have ended."""
        missing = {call.args["item"] for call in history.ok("create")} - set(self.get("/items").json())
        assert not missing


MyApplication(sys.argv[1]).serve()
