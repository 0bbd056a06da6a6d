"""Records the concurrent operations of a test, and checks that their history is linearizable.

    history = squall.History()
    with history.operation("write", "x", 1):
        store.put("x", 1)
    with history.operation("read", "x") as read:
        read.result = store.get("x")
    squall.check(history, "register")

docs/python.md is the guide.
"""

from ._check import check, judge
from ._errors import InvalidHistory, SquallError, Undecided
from ._history import History, Operation, Outcome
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
    "Undecided",
    "Verdict",
    "Violation",
    "check",
    "judge",
]
