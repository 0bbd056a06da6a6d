"""The Python client of the conformance suite. client.mjs has the same functions."""

import sys

from squall_client import (
    Fail,
    HttpClient,
    Illegal,
    argument_of,
    choice,
    final_check,
    invariant,
    operation,
    result_of,
    unique,
)


class Subject(HttpClient):
    connections = 0

    def connect(self):
        self.connections += 1

    def read_list(self, key):
        return self.get(key).json()

    def cas(self, key, old, new):
        self.post(key)
        return old == new

    @operation(weight=2, a=unique(), b=choice(range(1, 4)), c=result_of("echo"), d=argument_of("echo", "value"))
    def generated(self, a, b, c, d):
        pass

    @operation(read_only=True, value=choice(["x"]))
    def echo(self, value):
        print("a log line")
        return self.post("/200", json=value).json()

    @operation(requests=choice([[]]))
    def send(self, requests):
        for method, path in requests:
            self.request(method, path, allow=[418])
        return self.connections

    @operation(how=choice(["fail"]))
    def misbehave(self, how):
        if how == "fail":
            raise Fail("sold out")
        if how == "outage":
            raise ConnectionError("gone")
        if how == "typo":
            self.pots("/200")
        if how == "truncated":
            self.get("/200").json()
        return float("nan") if how == "nan" else self.get("/200")

    @invariant
    def returns_false(self):
        return False

    @final_check
    def nothing_echoed(self, history):
        echoed = [call.result for call in history.ok("echo")]
        assert not echoed

    @final_check(within_s=5)
    def misspelled(self, history):
        history.ok("ecko")

    @final_check
    def ignores_outcome(self, history):
        assert all(call.result for call in history)


class Counter:
    def initial(self):
        return 0

    def partition(self, call):
        return call.args["value"]

    def step(self, state, call):
        if not call.returned(state):
            raise Illegal(f"it is {state}")
        yield state + 1


Subject(sys.argv[1]).serve(Counter())
