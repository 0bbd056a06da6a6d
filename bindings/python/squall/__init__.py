"""Records a test's concurrent operations and checks the history for linearizability.

    history = squall.History()
    with history.operation("write", "x", 1):
        store.put("x", 1)
    with history.operation("read", "x") as read:
        read.result = store.get("x")
    squall.check(history, "register")

`soak` and `replay` test a whole cluster in the simulation. See docs/bindings.md for the guide.
"""

from ._check import check, judge
from ._cluster import replay, soak
from ._errors import InvalidHistory, SquallError, SquallWarning, Undecided
from ._history import History
from ._operation import Operation, Outcome
from ._own_model import Illegal, Model
from ._result import LegalOrder, Result, Verdict, Violation

__all__ = [
    "History",
    "Illegal",
    "InvalidHistory",
    "LegalOrder",
    "Model",
    "Operation",
    "Outcome",
    "Result",
    "SquallError",
    "SquallWarning",
    "Undecided",
    "Verdict",
    "Violation",
    "check",
    "judge",
    "replay",
    "soak",
]
