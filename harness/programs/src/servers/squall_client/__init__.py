"""Base classes for writing clients. Squall puts this package on the path of every client program.

A client of a store has a method for each function of a built-in workload:

    class Store(Client):
        def connect(self):
            return library.connect(sys.argv[1])
        def read(self, key):
            return self.connection.get(key)
        def write(self, key, value):
            self.connection.put(key, value)

    Store().serve()

A client of an application declares its own operations and checks:

    class Shop(HttpClient):
        @operation(order=unique())
        def buy(self, order):
            self.post("/orders", json={"id": order})

        @final_check(within_s=30)
        def orders_exist(self, history):
            missing = {call.args["order"] for call in history.ok("buy")} - set(self.get("/orders").json())
            assert not missing

    Shop(sys.argv[1]).serve()

An exception makes an operation indeterminate, unless it definitely had no effect.
"""

from importlib import import_module
from typing import TYPE_CHECKING

from ._client import Client, Fail, QueueClient, SqlClient, WatchClient

if TYPE_CHECKING:
    from ._declarations import (
        Generator,
        argument_of,
        choice,
        final_check,
        invariant,
        operation,
        result_of,
        setup,
        unique,
    )
    from ._history import History, Operation
    from ._http import HttpClient, HttpError, Response
    from ._model import Illegal
else:

    def __getattr__(name: str) -> object:
        """Loads the support for applications on demand, because a run starts many clients."""
        if name in __all__:
            for module in ("._declarations", "._history", "._http", "._model"):
                if value := getattr(import_module(module, __name__), name, None):
                    return value
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")


__all__ = [
    "Client",
    "Fail",
    "Generator",
    "History",
    "HttpClient",
    "HttpError",
    "Illegal",
    "Operation",
    "QueueClient",
    "Response",
    "SqlClient",
    "WatchClient",
    "argument_of",
    "choice",
    "final_check",
    "invariant",
    "operation",
    "result_of",
    "setup",
    "unique",
]
