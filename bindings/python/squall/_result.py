"""Check results and their text representation."""

from __future__ import annotations

from collections.abc import Hashable
from dataclasses import dataclass, field
from pathlib import Path
from typing import Literal

from ._operation import Operation
from ._raised import summary

Verdict = Literal["valid", "invalid", "unknown", "vacuous"]
"""`unknown`: the check reached a limit, or depends on what an exception means.
`vacuous`: too few operations succeeded, or no key is read after a write."""


@dataclass(frozen=True)
class Violation:
    """A violation, with the few operations that prove it."""

    text: str
    operations: list[Operation]


@dataclass(frozen=True)
class LegalOrder:
    """An ordering of one key's operations that the model allows and that respects real-time order."""

    operations: list[Operation]
    #: True if the order is a linearization.
    is_complete: bool
    #: False if the search hit a limit, so a longer order may exist.
    is_longest: bool


@dataclass(frozen=True)
class Result:
    """The result of checking a history. It is truthy only if the verdict is valid."""

    verdict: Verdict
    #: The name of the model.
    model: str
    #: The reason for an unknown or vacuous verdict, or the consistency levels that the history satisfies.
    reason: str | None
    #: The first five violations.
    violations: list[Violation] = field(repr=False)
    #: The longest legal order of each key. It is empty for models and levels that have no such orders.
    longest_orders: dict[Hashable, LegalOrder] = field(repr=False)
    #: The path of the HTML report, if one was written.
    report: Path | None
    #: The operations whose `with` block raised an exception. See the `error` attribute of each.
    exceptions: list[Operation] = field(default_factory=list, repr=False)

    def __bool__(self) -> bool:
        return self.verdict == "valid"

    def __str__(self) -> str:
        parts = [f"{self.verdict}: {self.model}" + (f"; {self.reason}" if self.reason else "")]
        parts += [violation.text.rstrip() for violation in self.violations]
        if self.exceptions:
            parts.append(f"exceptions: {summary(self.exceptions)}")
        if self.report:
            parts.append(f"report: {self.report}")
        return "\n\n".join(parts)
