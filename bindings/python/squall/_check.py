"""Checks a history with the squall binary. The model and initial values are always explicit, never auto-detected."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Hashable, Mapping
from pathlib import Path
from typing import Any

from . import _command, _report
from ._built_in import BuiltInModel
from ._errors import InvalidHistory, Undecided
from ._history import History, Operation
from ._own_model import Model, OwnModel
from ._result import LegalOrder, Result, Violation


def check(
    history: History,
    model: str | Model,
    *,
    initial: Any = None,
    initial_by_key: Mapping[Any, Any] | None = None,
    level: str | None = None,
    timeout: float | None = None,
    memory_bytes: int | None = None,
    report: str | os.PathLike[str] | None = None,
) -> Result:
    """Fails the test unless the history is valid. Takes the same arguments as `judge`.

    Raises `InvalidHistory` with the explanation and report path, or `Undecided` for an unknown or vacuous verdict.
    """
    __tracebackhide__ = True
    result = judge(
        history,
        model,
        initial=initial,
        initial_by_key=initial_by_key,
        level=level,
        timeout=timeout,
        memory_bytes=memory_bytes,
        report=report,
    )
    if not result:
        error = (InvalidHistory if result.verdict == "invalid" else Undecided)(str(result))
        error.result = result
        raise error
    return result


def judge(
    history: History,
    model: str | Model,
    *,
    initial: Any = None,
    initial_by_key: Mapping[Any, Any] | None = None,
    level: str | None = None,
    timeout: float | None = None,
    memory_bytes: int | None = None,
    report: str | os.PathLike[str] | None = None,
) -> Result:
    """Checks a history and returns the result. Raises `SquallError` if the history cannot be checked.

    `model` is a `Model` or the name of a built-in model, such as "register". Built-in models also accept an `initial`
    value for all registers, per-key overrides in `initial_by_key`, and a `level` weaker than linearizability.

    The verdict is unknown after `timeout` seconds, or if the search needs more than `memory_bytes` (default 1 GiB).
    An HTML report is written to `report` if given. Otherwise, an invalid or unknown verdict writes one to a new file.
    """
    operations, annotations = history.operations, history._annotations_so_far()
    lines = [_line(operation) for operation in operations]
    task: dict[str, Any] = {"wants_orders": True, "memory_bytes": memory_bytes, "timeout_ms": _milliseconds(timeout)}
    began = time.monotonic()
    if isinstance(model, str):
        built_in = BuiltInModel()
        for line, operation in zip(lines, operations):
            line.update(built_in.fields(operation))
        by_key = {built_in.key(key): built_in.value(value) for key, value in (initial_by_key or {}).items()}
        task.update(model=model, level=level, initial=built_in.value(initial), initial_by_key=by_key)
        name, keys, answer = model, built_in.keys, _command.request({"check": task}, lines)
    else:
        if initial is not None or initial_by_key is not None or level is not None:
            raise TypeError("`initial`, `initial_by_key` and `level` are for built-in models; leave them out")
        own = OwnModel(model, operations)
        for number, (line, operation) in enumerate(zip(lines, operations)):
            line.update(own.fields(number, operation), description=str(operation))
        name, keys, answer = type(model).__name__, own.keys, _command.request({"check": task}, lines, own.answer)
    if answer["verdict"] == "unknown" and timeout is not None and time.monotonic() - began >= timeout:
        answer["reason"] = f"the timeout of {timeout} s was reached; {answer['reason']}"
    path = None
    if report is not None or answer["verdict"] in ("invalid", "unknown"):
        page = _report.page(name, answer, lines, annotations)
        path = (_report.new_path() if report is None else Path(report)).absolute()
        path.write_text(page, encoding="utf-8")
    violations = [Violation(it["text"], [operations[at] for at in it["operations"]]) for it in answer["violations"]]
    return Result(answer["verdict"], name, answer["reason"], violations, _orders(answer, operations, keys), path)


def _line(operation: Operation) -> dict[str, Any]:
    return {
        "process": operation.process,
        "start": operation.start_ns,
        "end": operation.end_ns,
        "outcome": operation.outcome,
        "f": operation.function,
        "error": None if operation.error is None else str(operation.error),
    }


def _milliseconds(timeout: float | None) -> int | None:
    if timeout is not None and not 0 < timeout < 1e9:
        raise ValueError(f"invalid timeout {timeout}; pass a positive number of seconds, or None")
    return None if timeout is None else math.ceil(timeout * 1000)


def _orders(answer: dict[str, Any], operations: list[Operation], keys: dict[str, Hashable]) -> dict[Hashable, LegalOrder]:
    orders = {}
    for order in answer["orders"]:
        ordered = [operations[position] for position in order["operations"]]
        orders[keys.get(order["key"], order["key"])] = LegalOrder(ordered, order["is_complete"], order["is_longest"])
    return orders
