"""Reviews a verdict that may depend on how the history was recorded, rather than on what the system did."""

from __future__ import annotations

import warnings
from collections.abc import Iterable

from . import _raised
from ._checker import Checker, Exchange
from ._errors import SquallError, SquallWarning
from ._operation import Operation


def run(checker: Checker, originals: list[Operation], is_inherited: bool, indeterminate: Iterable[type[BaseException]]) -> Exchange:
    """Checks the operations. A questionable violation becomes unknown, and a questionable pass causes a warning."""
    operations = [it._as_recorded() for it in originals]
    # Built-in models never read attributes.
    change = None if isinstance(checker.model, str) else _lost_state(originals)
    exchange = checker.run(operations)
    if exchange.has_passed:
        if change:
            warnings.warn(change, SquallWarning, stacklevel=3)
        return _review_exceptions(checker, operations, _raised.possible_answers(operations, indeterminate)) or exchange
    if exchange.answer["verdict"] == "invalid":
        reason = change or _caused_by_copies(checker, originals, operations)
        if not reason and is_inherited:
            reason = _caused_by_other_processes(checker, originals)
        if reason:
            exchange.answer.update(verdict="unknown", reason=reason)
    return exchange


def _lost_state(operations: list[Operation]) -> str | None:
    for operation in operations:
        if operation.outcome != "fail" and (attribute := operation._changed_attribute()):
            return (
                f"{attribute} changed after {operation!r} was recorded, and the object cannot be copied, so the model may have "
                "seen the wrong value; record an ID or the attributes that the model needs"
            )
    return None


def _caused_by_copies(checker: Checker, originals: list[Operation], operations: list[Operation]) -> str | None:
    restored = [it for it, original in zip(operations, originals) if it is not original]
    if not restored or isinstance(checker.model, str) or checker.run(originals).answer["verdict"] == "invalid":
        return None
    return (
        f"an object changed after {restored[0]!r} was recorded, and the history is invalid unless the model relies on its "
        "identity or later state; record a `copy.deepcopy` of it, or an ID"
    )


def _caused_by_other_processes(checker: Checker, operations: list[Operation]) -> str | None:
    local = [it._as_recorded() for it in operations if not it._is_received]
    if len(local) == len(operations) or checker.run(local).answer["verdict"] == "invalid":
        return None
    return (
        "the history was inherited through a fork, and is invalid only with the operations of other processes; check it in the "
        "process that created it, or create a history in each process if they test separate systems"
    )


def _review_exceptions(checker: Checker, operations: list[Operation], suspects: list[Operation]) -> Exchange | None:
    """Returns an unknown verdict if exceptions that suggest absence hide a violation. Warns of those it cannot check."""
    absent = [it for it in suspects if _raised.suggests_absence(it)]
    if absent and isinstance(checker.model, str):
        try:
            exchange = _run_as_absent(checker, operations, set(absent))
        except SquallError:
            pass  # The model has no result for "nothing found", so only the warning remains.
        else:
            if exchange.answer["verdict"] == "invalid":
                reason = f"{_raised.summary(absent)}, and the history is invalid if that means that nothing was found; {_raised.REMEDY}"
                exchange.answer.update(verdict="unknown", reason=reason)
                return exchange
            if exchange.has_passed:
                suspects = [it for it in suspects if not _raised.suggests_absence(it)]
    if suspects:
        message = f"{_raised.summary(suspects)}, which counts as indeterminate and may hide a violation; {_raised.REMEDY}"
        warnings.warn(message, SquallWarning, stacklevel=4)
    return None


def _run_as_absent(checker: Checker, operations: list[Operation], absent: set[Operation]) -> Exchange:
    exchange = checker.run([_raised.as_absent(it, None) if it in absent else it for it in operations])
    if exchange.has_passed or all(checker.initial_of(it.key) is None for it in absent):
        return exchange
    # A test may use the initial value to stand for a key that was never written.
    return checker.run([_raised.as_absent(it, checker.initial_of(it.key)) if it in absent else it for it in operations])
