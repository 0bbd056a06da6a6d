"""The base classes of all clients, and the functions of the built-in workloads."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from contextlib import suppress
from functools import cached_property
from typing import Any

_READS = ("read", "read_list", "read_set", "read_counter", "read_balances", "poll", "get", "watch", "poll_watch")
_CONDITIONAL = ("cas", "transfer", "remove", "renew")
_WITH_SEVERAL_ARGUMENTS = ("cas", "transfer", "acquire", "renew")
_WITH_RESULT = (*_CONDITIONAL, "send", "txn", "put", "acquire", "dequeue", "defer", "ack_deferred")
_MISTAKES = (AttributeError, ImportError, NameError, TypeError)


class Fail(Exception):
    """The operation definitely had no effect, and the connection is still usable."""


class Client:
    """Base class for clients. Connects before the first operation, and reconnects after an error."""

    connection: Any = None
    """The result of `connect`."""
    _is_connected = False
    _may_take_effect = False

    def connect(self) -> Any:
        """Opens a connection to the server. Optional for connectionless clients."""

    def close(self) -> None:
        """Closes the connection after an error."""
        self.connection.close()

    def is_rejection(self, error: Exception) -> bool:
        """Returns true if an operation that raised this error definitely had no effect."""
        return False

    def serve(self, model: object = None) -> None:
        """Executes operations read from stdin. Redirects `print` to stderr, which goes to the log.

        If an application has a sequential `model`, its history is checked for linearizability.
        """
        answers, sys.stdout = sys.stdout, sys.stderr
        application = None
        for line in sys.stdin:
            request = json.loads(line)
            if "f" in request and "args" not in request:
                answer = json.dumps(self._answer(request["f"], request["key"], request["value"]), default=_plain)
            else:
                from ._application import ApplicationServer

                application = application or ApplicationServer(self, model)
                answer = application.answer(request)
            answers.write(answer + "\n")
            answers.flush()

    @classmethod
    def _declarations(cls) -> dict[str, dict[str, Any]]:
        """Returns what the decorators of the application workload say about each method."""
        return {name: it for name in dir(cls) if (it := getattr(getattr(cls, name, None), "_squall", None))}

    def _connect_if_needed(self) -> None:
        self._may_take_effect = False
        if not self._is_connected:
            self.connection = self.connect()
            self._is_connected = True

    def _answer(self, function: str, key: str | None, value: Any) -> dict[str, Any]:
        if not hasattr(self, function) or hasattr(getattr(self, function), "_squall"):
            if self._declarations():
                return {"type": "mistake", "error": 'its own operations need workload = "application" in the cluster file'}
            return {"type": "unsupported"}
        arguments = [] if key is None else [key]
        arguments += value if function in _WITH_SEVERAL_ARGUMENTS else [] if value is None else [value]
        is_read = function in _READS or (function == "txn" and all(step[0] == "r" for step in value))
        try:
            self._connect_if_needed()
            result = self._call(function, arguments)
        except Exception as error:
            if self._is_mistake(error):
                raise
            is_rejected = isinstance(error, Fail) or self.is_rejection(error)
            self._recover(is_rejected)
            has_failed = is_read or is_rejected or not self._may_take_effect
            text = " ".join(f"{type(error).__name__}: {error}".split())
            return {"type": "fail" if has_failed else "info", "error": text[:200], "reconnects": self._reconnects()}
        has_revision = function == "remove" and isinstance(result, (list, tuple))
        if function in _CONDITIONAL and not has_revision and not isinstance(result, bool):
            raise TypeError(f"{function} must return True or False, not {result!r}")
        has_result = is_read or result is False or function in _WITH_RESULT
        return {"type": "ok", "value": result if has_result else None}

    def _call(self, function: str, arguments: list[Any], /, **named: Any) -> Any:
        self._may_take_effect = True
        return getattr(self, function)(*arguments, **named)

    def _recover(self, is_rejected: bool) -> None:
        if self._is_connected and not is_rejected:
            self._is_connected = False
            with suppress(Exception):
                self.close()

    def _reconnects(self) -> bool:
        """Returns true if the next call gets a new connection, so that Squall need not replace the program after a crash."""
        return not self._is_connected and type(self).connect is not Client.connect

    def _is_mistake(self, error: Exception) -> bool:
        """Returns true for a bug in the client's own code. The client then exits, so that the server is not blamed."""
        trace = error.__traceback__
        while trace and trace.tb_next:
            trace = trace.tb_next
        module = trace and trace.tb_frame.f_globals.get("__name__")
        return isinstance(error, _MISTAKES) and module in (__name__, type(self).__module__)


class WatchClient(Client):
    """Base class for clients whose watches stay open. Subclasses implement the generator `open_watch`."""

    @cached_property
    def _open_watches(self) -> dict[str, tuple[Iterator[Any], Any]]:
        """Each key's open watch, and the revision that it has reached."""
        return {}

    def poll_watch(self, key: str, after: int) -> Any:
        """Returns the previous revision and the next events of an open watch. An error or a compaction ends it."""
        client: Any = self
        watch, reached = self._open_watches.pop(key, None) or (client.open_watch(key, after), after)
        events = next(watch)
        if not isinstance(events, list):
            return events
        self._open_watches[key] = watch, events[-1][0] if events else reached
        return [reached, events]


class QueueClient(Client):
    """Base class for queue clients. Subclasses implement `enqueue`, `receive` and `ack`."""

    def dequeue(self, key: str, acknowledges: bool) -> list[Any] | None:
        """Receives a message and optionally acknowledges it. The history records it even if the ack fails."""
        client: Any = self
        self._may_take_effect = False
        delivery = client.receive(key)
        if delivery is None:
            return None
        message, receipt = delivery
        return self._finish_delivery(key, message, receipt, acknowledges)

    def defer(self, key: str, delay_ms: int) -> list[Any] | None:
        """Receives a message, and keeps its receipt for `ack_deferred`."""
        client: Any = self
        self._may_take_effect = False
        delivery = client.receive(key)
        if delivery is None:
            return None
        self._deferred_deliveries.append((key, time.monotonic() + delay_ms / 1000, delivery))
        return [delivery[0], False]

    def ack_deferred(self, key: str) -> list[Any] | None:
        """Acknowledges a deferred message whose delay has passed, if there is one."""
        for index, (queue, due, (message, receipt)) in enumerate(self._deferred_deliveries):
            if queue == key and due <= time.monotonic():
                del self._deferred_deliveries[index]
                return self._finish_delivery(key, message, receipt, acknowledges=True)
        return None

    @cached_property
    def _deferred_deliveries(self) -> list[tuple[str, float, Any]]:
        """The key, due time and delivery of each deferred message. They outlive the connection."""
        return []

    def _finish_delivery(self, key: str, message: Any, receipt: Any, acknowledges: bool) -> list[Any]:
        client: Any = self
        try:
            if acknowledges:
                return [message, client.ack(key, receipt) is True]
            self.abandon(key, receipt)
        except Exception as error:
            if self._is_mistake(error):
                raise
            self._recover(is_rejected=False)
        return [message, False]

    def abandon(self, key: str, receipt: Any) -> None:
        """Returns a message to the queue. Optional if the server redelivers messages after a timeout."""


class SqlClient(Client):
    """Base class for SQL clients. `connect` must return a DB-API connection with autocommit off.

    Each operation is one transaction, so an error before its commit is a failure.
    """

    changed = 0
    """The number of rows affected by the last statement."""

    def sql(self, statement: str, *parameters: object) -> list[Any]:
        """Runs a statement, and returns the first column of its rows."""
        cursor = self.connection.cursor()
        cursor.execute(statement, parameters)
        self.changed = cursor.rowcount
        return [row[0] for row in cursor.fetchall()] if cursor.description else []

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        """Runs the steps of a transaction using the `append` and `read_list` methods."""
        client: Any = self
        for step in steps:
            if step[0] == "r":
                found = client.read_list(step[1])
                step[2] = [] if found is None else found
            else:
                client.append(step[1], step[2])
        return steps

    def is_rejection(self, error: Exception) -> bool:
        """Returns true for a serialization failure or a deadlock, based on the SQLSTATE or MySQL error code."""
        state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
        return state in ("40001", "40P01") or error.args[:1] == (1213,)

    def _call(self, function: str, arguments: list[Any], /, **named: Any) -> Any:
        # With autocommit, any statement may take effect.
        autocommit = getattr(self.connection, "autocommit_mode", getattr(self.connection, "autocommit", None))
        if autocommit is True:
            raise TypeError("a SqlClient needs a connection without autocommit; else derive from Client")
        result = getattr(self, function)(*arguments, **named)
        self._may_take_effect = True
        self.connection.commit()
        return result

    def _recover(self, is_rejected: bool) -> None:
        with suppress(Exception):
            if is_rejected:
                self.connection.rollback()
                return
        super()._recover(is_rejected=False)


def _plain(value: Any) -> Any:
    """Converts a result that is not JSON-serializable: bytes, a decimal, or any collection."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value).decode(errors="replace")
    return list(value) if hasattr(value, "__iter__") else int(value)
