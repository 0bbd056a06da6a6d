"""One recorded operation, independent of any model."""

from __future__ import annotations

import copy
import pickle
from collections.abc import Hashable
from types import TracebackType
from typing import TYPE_CHECKING, Any, Literal, final

from ._entry import LOCK, Entry
from ._errors import SquallError
from ._recorded_values import NO_OBJECTS, record
from ._references import Reference

if TYPE_CHECKING:
    from ._history import History

Outcome = Literal["ok", "fail", "info"]
"""`ok`: the operation completed. `fail`: it definitely had no effect. `info`: it is indeterminate."""


class _Missing:
    """Marks an unset result. Unlike an instance, a class keeps its identity when it is pickled."""


@final
class Operation(Entry):
    """An operation in a history. Create it with `History.operation`, and record it with a `with` block."""

    def __init__(self, history: History, function: str, key: Hashable, value: Any) -> None:
        super().__init__()
        self.function = function
        self.key = key
        self.value, self._value_objects = record(value)
        #: The number assigned to the thread or task that ran the operation.
        self.process = -1
        self.outcome: Outcome = "info"
        #: The exception that ended the operation, or the reason passed to `fail`.
        self.error: str | None = None
        # The names of the exception's class and base classes, if the block raised one.
        self._raised: tuple[str, ...] = ()
        # Cleared when the operation begins, so that no reference cycle delays the removal of the history's journal.
        self._history: History | None = history
        self._clock = history._clock
        self._result: Any = _Missing
        self._result_objects = NO_OBJECTS
        self._is_received = False

    @property
    def result(self) -> Any:
        """The value that the operation returned. Set it inside the `with` block."""
        if self._result is not _Missing:
            return self._result
        if self.outcome == "info":
            raise SquallError(f"{self} is indeterminate, so it has no result; in a model, use `operation.returned(value)`")
        raise SquallError(f"{self} has no result; set `result` inside its `with` block")

    @result.setter
    def result(self, value: Any) -> None:
        self._result, self._result_objects = record(value)
        if self.end_ns is not None:
            self._publish()

    @property
    def has_result(self) -> bool:
        """True if `result` was set."""
        return self._result is not _Missing

    def returned(self, value: Any) -> bool:
        """Returns true if the result equals `value`. Always true for an indeterminate operation."""
        return self.outcome == "info" or bool(self.result == value)

    def fail(self, reason: str | None = None) -> None:
        """Records that the operation definitely had no effect. Never call this for a timeout."""
        self.outcome, self.error = "fail", reason
        if self.end_ns is not None:
            self._publish()

    def __enter__(self) -> Operation:
        if self._history is None:
            raise SquallError(f"{self} has already been recorded; call `history.operation` for each operation")
        self._history._begin(self)
        self._history = None
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        text = None if error is None else repr(error)
        with LOCK:
            self.end_ns = self._clock.now_ns()
            if error is not None:
                self._raised = tuple(map(class_name, type(error).__mro__))
            if self.outcome == "fail":
                self.error = self.error or text
            elif error is None:
                self.outcome = "ok"
            else:
                self.error, self._result, self._result_objects = text, _Missing, NO_OBJECTS
        self._publish()

    async def __aenter__(self) -> Operation:
        return self.__enter__()

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        self.__exit__(kind, error, traceback)

    def __str__(self) -> str:
        parts = [self.function]
        if self.key is not None:
            parts.append(str(self.key))
        if self.value is not None:
            parts.append(repr(self.value))
        if self.has_result:
            parts.append(f"-> {self._result!r}")
        return " ".join(parts)

    def __repr__(self) -> str:
        return f"<{self} by process {self.process}: {self.outcome}>"

    def __getstate__(self) -> dict[str, Any]:
        if attribute := self._changed_attribute():
            raise SquallError(f"{attribute} changed after it was recorded")
        for kept in (self.key, *(it.target for it in self._references())):
            if pickle.loads(pickle.dumps(kept)) != kept:
                raise SquallError(f"a pickled copy of a {type(kept).__name__} is not equal to the original")
        state = Entry.__getstate__(self._as_recorded())
        state.update(_history=None, _clock=None, _value_objects=NO_OBJECTS, _result_objects=NO_OBJECTS, _is_received=True)
        return state

    def _references(self) -> list[Reference]:
        return self._value_objects.references + self._result_objects.references

    def _changed_attribute(self) -> str | None:
        """Names a changed attribute of a recorded object that cannot be copied."""
        for reference in self._references():
            if names := reference.changed_attributes():
                return f"{type(reference.target).__name__}.{min(names)}"
        return None

    def _as_recorded(self) -> Operation:
        """Returns this operation, or a copy with the earlier state of the objects that have changed."""
        if self._value_objects is self._result_objects is NO_OBJECTS:
            return self
        value, result = self._value_objects.restore(self.value), self._result_objects.restore(self._result)
        if value is self.value and result is self._result:
            return self
        restored = copy.copy(self)
        restored.value, restored._result = value, result
        return restored

    def _so_far(self) -> Operation:
        """Returns this operation if it has ended, and otherwise an indeterminate copy."""
        if self.end_ns is not None:
            return self
        unfinished = copy.copy(self)
        unfinished.outcome, unfinished._result = "info", _Missing
        return unfinished


def class_name(kind: type) -> str:
    """Identifies a class across processes. A spawned process imports the main module as `__mp_main__`."""
    return f"{kind.__module__.replace('__mp_main__', '__main__')}.{kind.__qualname__}"
