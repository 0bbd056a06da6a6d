"""Checks when squall_client reports an operation as failed or as indeterminate, and when it reconnects."""

import io
import json
import sys

from squall_client import Client, Fail, SqlClient


class Aborted(Exception):
    pgcode = "40001"


class Connection:
    """A connection that records its calls, and raises an error in one of them."""

    description, rowcount = None, 1

    def __init__(self, failing, error):
        self.calls, self.failing, self.error = [], failing, error

    def __getattr__(self, name):
        def call(*_):
            self.calls.append(name)
            if name == self.failing and self.calls.count(name) == 1:
                raise self.error
            return self

        return call


def run(base, function, failing, error):
    """Runs an operation twice. Returns the first response, and the calls made up to the second response."""
    connection = Connection(failing, error)

    class Own(base):
        def connect(self):
            return connection.open()

        def append(self, key, element=None):
            self.sql("a statement") if base is SqlClient else self.connection.execute()

        read_list = append

    sys.stdin, sys.stdout = io.StringIO(2 * (json.dumps({"f": function, "key": "x", "value": 1}) + "\n")), io.StringIO()
    output = sys.stdout
    Own().serve()
    first, second = (json.loads(line)["type"] for line in output.getvalue().splitlines())
    assert second == "ok"
    return " ".join([first, *(call for call in connection.calls if call in ("open", "close", "rollback"))])


for *case, expected in [
    (Client, "append", "open", OSError(), "fail open open"),
    (Client, "append", "execute", OSError(), "info open close open"),
    (Client, "append", "execute", Fail(), "fail open"),
    (Client, "read_list", "execute", OSError(), "fail open close open"),
    (SqlClient, "append", "execute", OSError(), "fail open close open"),
    (SqlClient, "append", "commit", OSError(), "info open close open"),
    (SqlClient, "append", "commit", Aborted(), "fail open rollback"),
    (SqlClient, "append", "commit", Exception(1213, "a deadlock"), "fail open rollback"),
]:
    assert run(*case) == expected, (case, run(*case))
