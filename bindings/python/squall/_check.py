"""The entry points `check` and `judge`, which turn the binary's answer into a result."""

from __future__ import annotations

import os
from collections.abc import Hashable, Iterable, Mapping
from pathlib import Path
from typing import Any, Literal

from . import _report, _review
from ._checker import Checker
from ._errors import InvalidHistory, Undecided
from ._history import History
from ._operation import Operation
from ._own_model import Model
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
    report: str | os.PathLike[str] | Literal[False] | None = None,
    indeterminate: Iterable[type[BaseException]] = (),
    allow_vacuous: bool = False,
) -> Result:
    """Fails the test unless the history is valid. Takes the same arguments as `judge`.

    Raises `InvalidHistory` with the explanation and report path, or `Undecided` for an unknown or vacuous verdict.
    With `allow_vacuous`, a vacuous history passes, which suits generated inputs such as those of Hypothesis.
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
        indeterminate=indeterminate,
    )
    if result or (allow_vacuous and result.verdict == "vacuous"):
        return result
    message = str(result)
    if result.verdict == "vacuous":
        message += "\n\nif the test generates its input, as with Hypothesis, pass `allow_vacuous=True`"
    error = (InvalidHistory if result.verdict == "invalid" else Undecided)(message)
    error.result = result
    raise error


def judge(
    history: History,
    model: str | Model,
    *,
    initial: Any = None,
    initial_by_key: Mapping[Any, Any] | None = None,
    level: str | None = None,
    timeout: float | None = None,
    memory_bytes: int | None = None,
    report: str | os.PathLike[str] | Literal[False] | None = None,
    indeterminate: Iterable[type[BaseException]] = (),
) -> Result:
    """Checks a history and returns the result. Raises `SquallError` if the history cannot be checked.

    `model` is a `Model` or the name of a built-in model, such as "register". Built-in models also accept an `initial`
    value for all registers, per-key overrides in `initial_by_key`, and a `level` weaker than linearizability.

    The verdict is unknown after `timeout` seconds, or if the search needs more than `memory_bytes` (default 1 GiB).
    An HTML report is written to `report` if given, where it replaces only an earlier report. Otherwise, an invalid or
    unknown verdict writes one to a new file, unless `report` is False.

    An exception that may hide a violation, such as a `KeyError` from a read, causes an unknown verdict or a
    `SquallWarning`. `indeterminate` lists the exception classes that say nothing about the data.
    """
    if not isinstance(history, History):
        raise TypeError(f"cannot check a {type(history).__name__}; pass a `squall.History`, and use its `merge` to combine several")
    if timeout is not None and not 0 < timeout < 1e9:
        raise ValueError(f"invalid timeout {timeout}; pass a positive number of seconds, or None")
    if not isinstance(model, str) and (initial is not None or initial_by_key is not None or level is not None):
        raise TypeError("`initial`, `initial_by_key` and `level` are for built-in models; leave them out")
    if isinstance(indeterminate, (type, str)):
        raise TypeError("`indeterminate` must be a list of exception classes, such as `[ServerError]`")
    operations, annotations = history.operations, history._annotations_so_far()
    origin_ns = min([0, *(it.start_ns for it in (*operations[:1], *annotations[:1]))])
    checker = Checker(model, initial, initial_by_key or {}, level, timeout, memory_bytes, origin_ns)
    exchange = _review.run(checker, operations, history._journal.is_inherited, indeterminate)
    raised = [it for it in operations if it._raised]
    answer, name = exchange.answer, model if isinstance(model, str) else type(model).__name__
    path = None
    if report is not False and (report is not None or not exchange.has_passed):
        path = (_report.default_path(answer["verdict"]) if report is None else Path(report)).absolute()
        _report.write(path, name, answer, exchange.lines(), annotations, origin_ns)
    violations = [Violation(it["text"], [operations[at] for at in it["operations"]]) for it in answer["violations"]]
    return Result(answer["verdict"], name, answer["reason"], violations, _orders(answer, operations, exchange.keys), path, raised)


def _orders(answer: dict[str, Any], operations: list[Operation], keys: dict[str, Hashable]) -> dict[Hashable, LegalOrder]:
    orders = {}
    for order in answer["orders"]:
        ordered = [operations[position] for position in order["operations"]]
        orders[keys.get(order["key"], order["key"])] = LegalOrder(ordered, order["is_complete"], order["is_longest"])
    return orders
