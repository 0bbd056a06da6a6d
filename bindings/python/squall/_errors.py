"""Exception types. Verdict exceptions subclass `AssertionError`, so that test runners report them as failures."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from ._result import Result


class SquallError(Exception):
    """The history or the cluster cannot be checked. The message explains why and how to fix it."""


class _VerdictError(AssertionError):
    result: Result


class InvalidHistory(_VerdictError):
    """The history violates its model. See `result` for details."""


class Undecided(_VerdictError):
    """The verdict is unknown or vacuous, so the test is inconclusive. See `result` for details."""


class SquallWarning(UserWarning):
    """The history may be incomplete or inaccurate, which can hide a violation. The message explains how to fix it."""


for _error in (SquallWarning, SquallError, InvalidHistory, Undecided):
    _error.__module__ = "squall"
