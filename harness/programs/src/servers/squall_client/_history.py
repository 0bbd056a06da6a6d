"""The operations that final checks and models receive."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Any, Literal


class Operation:
    """One call of an operation. A model can use it like a `squall.Operation`."""

    #: Operations have no key. A model's `partition` method can divide them.
    key = None

    def __init__(self, fields: dict[str, Any]) -> None:
        self.function: str = fields["f"]
        self.args: dict[str, Any] = fields["args"]
        #: `ok`: the operation completed. `fail`: it definitely had no effect. `info`: it is indeterminate.
        self.outcome: Literal["ok", "fail", "info"] = fields["outcome"]
        #: The caller, which runs one operation at a time.
        self.process: int = fields["process"]
        #: Simulated times, which only final checks get. An indeterminate operation has no end.
        self.start_ms: int | None = fields.get("start_ms")
        self.end_ms: int | None = fields.get("end_ms")
        self._result = fields["result"]

    @property
    def value(self) -> dict[str, Any]:
        """The arguments, under the name that `squall.Operation` has for them."""
        return self.args

    @property
    def has_result(self) -> bool:
        return self.outcome == "ok"

    @property
    def result(self) -> Any:
        """The value that the method returned, converted to JSON and back."""
        if not self.has_result:
            raise ValueError(f"{self!r} has no result; check `outcome` first, or use `returned(value)`")
        return self._result

    def returned(self, value: object) -> bool:
        """Returns true if the result equals `value`. Always true for an indeterminate operation."""
        return self.outcome == "info" or (self.has_result and self._result == value)

    def __repr__(self) -> str:
        arguments = ", ".join(f"{name}={value!r}" for name, value in self.args.items())
        return f"{self.function}({arguments}) -> {repr(self._result) if self.has_result else self.outcome}"


class History:
    """All operations of a run, in the order in which they started. The methods select by name, or all if none is given."""

    def __init__(self, operations: list[Operation], declared: Collection[str]) -> None:
        self._operations, self._declared = operations, declared

    def __iter__(self) -> Iterator[Operation]:
        return iter(self._operations)

    def __len__(self) -> int:
        return len(self._operations)

    def ok(self, *functions: str) -> list[Operation]:
        """Returns the calls that completed."""
        return self._select("ok", functions)

    def fail(self, *functions: str) -> list[Operation]:
        """Returns the calls that definitely had no effect."""
        return self._select("fail", functions)

    def info(self, *functions: str) -> list[Operation]:
        """Returns the indeterminate calls, which may have taken effect or may still do so."""
        return self._select("info", functions)

    def _select(self, outcome: str, functions: Collection[str]) -> list[Operation]:
        # A misspelled name would select nothing, and the check would pass.
        for function in functions:
            if function not in self._declared:
                raise ValueError(f"there is no operation {function!r}, only {', '.join(self._declared)}")
        return [call for call in self if call.outcome == outcome and (not functions or call.function in functions)]
