"""Answers the requests of the application workload, by calling the methods that a client declares."""

from __future__ import annotations

import json
import os
from functools import cached_property
from typing import TYPE_CHECKING, Any

from ._client import Client, Fail
from ._exceptions import describe_assertion, describe_error, is_assertion, is_mistake
from ._history import History, Operation

if TYPE_CHECKING:
    from ._model import ModelServer


class ApplicationServer:
    def __init__(self, client: Client, model: object) -> None:
        self._client, self._model = client, model
        self._declared = client._declarations()

    def answer(self, request: dict[str, Any]) -> str:
        """Returns the line that responds to a request, or to a query for the model."""
        kind = request.get("type")
        try:
            if kind is None:
                response = self._model_server.answer(request)
            else:
                response = self._declare() if kind == "declare" else self._invoke(request)
            return json.dumps(response, default=_plain, allow_nan=False)
        except Exception as error:  # noqa: BLE001 - every exception is reported
            return json.dumps({"type": "mistake", "error": describe_error(error)})

    @cached_property
    def _model_server(self) -> ModelServer:
        from ._model import ModelServer

        return ModelServer(self._model, [name for name, it in self._declared.items() if it.get("read_only")])

    def _declare(self) -> dict[str, Any]:
        if not __debug__:
            return {"type": "mistake", "error": "Python skips assertions; remove -O and PYTHONOPTIMIZE"}
        for name in self._declared:
            if problem := self._problem(name):
                return self._mistake(name, problem)
        if self._model is not None:
            self._model_server.answer({"init": True})
        functions = [{"f": name, **declaration} for name, declaration in self._declared.items()]
        return {"type": "ok", "value": {"functions": functions, "model": self._model is not None}}

    def _problem(self, name: str) -> str | None:
        """Returns the reason why a declared method cannot be called."""
        import inspect

        method, declaration = getattr(self._client, name), self._declared[name]
        if any(name in vars(base) for base in type(self._client).__mro__ if base.__module__.startswith("squall_client.")):
            return "replaces a method of its base class; rename it"
        if inspect.iscoroutinefunction(method) or inspect.isasyncgenfunction(method):
            return "must not be async; call asyncio.run inside it"
        if inspect.isgeneratorfunction(method):
            return "must not yield; return a list"
        try:
            inspect.signature(method).bind(*self._history_argument(name, []), **declaration.get("args", {}))
        except TypeError as error:
            return f"does not match its decorator: {error}"
        return None

    def _mistake(self, name: str, problem: str) -> dict[str, Any]:
        import inspect

        code = inspect.unwrap(getattr(self._client, name)).__code__
        return {"type": "mistake", "error": f"{os.path.basename(code.co_filename)}:{code.co_firstlineno}: {name} {problem}"}

    def _history_argument(self, name: str, entries: list[dict[str, Any]]) -> list[History]:
        """Returns the history in a list if the method is a final check that takes it, and otherwise an empty list."""
        if self._declared[name]["kind"] != "final_check":
            return []
        import inspect

        operations = [other for other, it in self._declared.items() if it["kind"] == "operation"]
        takes_history = inspect.signature(getattr(self._client, name)).parameters
        return [History([Operation(entry) for entry in entries], operations)] if takes_history else []

    def _invoke(self, request: dict[str, Any]) -> dict[str, Any]:
        client = self._client
        try:
            client._connect_if_needed()
        except Exception as error:
            if is_mistake(error):
                raise
            return {"type": "fail", "error": describe_error(error), "reconnects": True}
        if request["type"] == "ping":
            return {"type": "ok"}
        name = request["f"]
        try:
            result = client._call(name, self._history_argument(name, request.get("history", [])), **request["args"])
        except Exception as error:  # noqa: BLE001 - every exception is classified
            return self._classify(error)
        kind = self._declared[name]["kind"]
        # A check that returns False instead of asserting would always pass.
        if kind in ("invariant", "final_check") and result is not None:
            return self._mistake(name, f"returned {result!r:.80}, but a check must use assert and return nothing")
        try:
            return {"type": "ok", "value": None if kind == "setup" else json.loads(json.dumps(result, default=_plain))}
        except (TypeError, ValueError) as error:
            return self._mistake(name, f"returned a value that is not JSON: {error}")

    def _classify(self, error: Exception) -> dict[str, Any]:
        client = self._client
        if is_assertion(error):
            client._recover(is_rejected=True)
            return {"type": "violation", "error": describe_assertion(error)}
        is_rejected = isinstance(error, Fail) or client.is_rejection(error)
        if not is_rejected and is_mistake(error):
            raise error
        client._recover(is_rejected)
        outcome = "rejected" if is_rejected else "info" if client._may_take_effect else "fail"
        return {"type": outcome, "error": describe_error(error), "reconnects": client._reconnects()}


def _plain(value: object) -> object:
    """Converts a common result that JSON lacks, without losing information."""
    if isinstance(value, (set, frozenset)):
        return sorted(value, key=repr)
    if isinstance(value, bytes):
        return value.decode()
    if type(value).__module__ in ("datetime", "decimal", "uuid"):
        return str(value)
    raise TypeError(f"{value!r:.80} is a {type(value).__name__}")
