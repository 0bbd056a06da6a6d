"""The exceptions. Those for verdicts are assertion errors, so that test runners show a failure."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._result import Result


class SquallError(Exception):
    """The history cannot be checked. The message has the cause and the remedy."""


class _VerdictError(AssertionError):
    result: Result


class InvalidHistory(_VerdictError):
    """The history violates its model. `result` has the details."""


class Undecided(_VerdictError):
    """The verdict is unknown or vacuous, so the test has shown nothing. `result` has the details."""


for _error in (SquallError, InvalidHistory, Undecided):
    _error.__module__ = "squall"
