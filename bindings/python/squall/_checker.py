"""Sends operations to the squall binary. The model and initial values are always explicit, never auto-detected."""

from __future__ import annotations

import math
import time
from collections.abc import Hashable, Mapping
from dataclasses import dataclass
from typing import Any, Callable

from . import _command, _search
from ._built_in import BuiltInModel
from ._operation import Operation
from ._own_model import Model, OwnModel


@dataclass
class Exchange:
    """The operation lines of a request, the binary's answer, and the original key for each name in them."""

    #: Returns the lines, which a valid history of a custom model needs only for a report.
    lines: Callable[[], list[dict[str, Any]]]
    answer: dict[str, Any]
    keys: dict[str, Hashable]

    @property
    def has_passed(self) -> bool:
        """True if the check finished without finding a violation."""
        return self.answer["verdict"] in ("valid", "vacuous")


@dataclass
class Checker:
    """The settings of one call to `judge`. All of its requests share the timeout."""

    model: str | Model
    initial: Any
    initial_by_key: Mapping[Any, Any]
    level: str | None
    timeout: float | None
    memory_bytes: int | None
    #: Subtracted from all timestamps, which can be negative after a merge.
    origin_ns: int
    _deadline: float = math.inf

    def initial_of(self, key: Hashable) -> Any:
        """Returns the initial value of a register."""
        return self.initial_by_key.get(key, self.initial)

    def run(self, operations: list[Operation]) -> Exchange:
        """Checks the operations against the model."""
        if not isinstance(self.model, str):
            return self._run_custom(self.model, operations)
        return self._run_built_in(self.model, operations)

    def _run_built_in(self, model: str, operations: list[Operation]) -> Exchange:
        built_in = BuiltInModel(model)
        lines = [self._line(it, built_in.fields(it)) for it in operations]
        by_key = {built_in.key(key): built_in.value(value) for key, value in self.initial_by_key.items()}
        task = {"model": model, "level": self.level, "initial": built_in.value(self.initial), "initial_by_key": by_key}
        return Exchange(lambda: lines, self._request(task, lines, None), built_in.keys)

    def _run_custom(self, model: Model, operations: list[Operation]) -> Exchange:
        own = OwnModel(model, operations)

        def lines() -> list[dict[str, Any]]:
            return [self._line(it, {**own.fields(number), "description": str(it)}) for number, it in enumerate(operations)]

        # The binary gets at least half of the time.
        orders = _search.find_orders(own, operations, time.monotonic() + self._seconds_left() / 2, self.memory_bytes)
        # Without a completed operation, the binary says why the history is vacuous.
        if orders is None or not any(orders):
            sent = lines()
            return Exchange(lambda: sent, self._request({"steps": own.known_steps()}, sent, own), own.keys)
        found = [{"key": key, "operations": it, "is_complete": True, "is_longest": True} for key, it in zip(own.keys, orders)]
        return Exchange(lines, {"check": "linearizable", "verdict": "valid", "reason": None, "violations": [], "orders": found}, own.keys)

    def _seconds_left(self) -> float:
        """Returns the time until the timeout, which starts with the first call."""
        if self.timeout is not None:
            self._deadline = min(self._deadline, time.monotonic() + self.timeout)
        return self._deadline - time.monotonic()

    def _request(self, task: dict[str, Any], lines: list[dict[str, Any]], own: OwnModel | None) -> dict[str, Any]:
        task = {**task, "wants_orders": True, "memory_bytes": self.memory_bytes}
        if self.timeout is not None:
            task["timeout_ms"] = max(1, math.ceil(self._seconds_left() * 1000))
        answer: dict[str, Any] = _command.request({"check": task}, lines, own.answer if own else None)
        if answer["verdict"] == "unknown" and time.monotonic() >= self._deadline:
            answer["reason"] = f"the timeout of {self.timeout} s was reached; {answer['reason']}"
        return answer

    def _line(self, operation: Operation, fields: dict[str, Any]) -> dict[str, Any]:
        return {
            "process": operation.process,
            "start": operation.start_ns - self.origin_ns,
            "end": None if operation.end_ns is None else operation.end_ns - self.origin_ns,
            "outcome": operation.outcome,
            "f": operation.function,
            "error": None if operation.error is None else str(operation.error),
            **fields,
        }
