"""Records operations from threads and asyncio tasks, independently of any model."""

from __future__ import annotations

import asyncio
import copy
import threading
import time
import weakref
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from types import TracebackType
from typing import Any, Literal, final

from ._errors import SquallError
from ._snapshots import snapshot

Outcome = Literal["ok", "fail", "info"]
"""`ok`: the operation completed. `fail`: it definitely had no effect. `info`: it is indeterminate."""

_MISSING: Any = object()


@final
class Operation:
    """An operation in a history. Create it with `History.operation`, and record it with a `with` block."""

    def __init__(self, history: History, function: str, key: Hashable, value: Any) -> None:
        self.function = function
        self.key = key
        self.value: Any = snapshot(value)
        #: The number assigned to the thread or task that ran the operation.
        self.process = -1
        #: Start and end times, in nanoseconds since the history began. `end_ns` is None while the operation is in flight.
        self.start_ns = -1
        self.end_ns: int | None = None
        self.outcome: Outcome = "info"
        #: The exception that ended the operation, or the reason passed to `fail`.
        self.error: str | None = None
        self._history = history
        self._result = _MISSING

    @property
    def result(self) -> Any:
        """The value that the operation returned. Set it inside the `with` block."""
        if self._result is not _MISSING:
            return self._result
        if self.outcome == "info":
            raise SquallError(f"{self} is indeterminate, so it has no result; in a model, use `operation.returned(value)`")
        raise SquallError(f"{self} has no result; set `result` inside its `with` block")

    @result.setter
    def result(self, value: Any) -> None:
        self._result = snapshot(value)

    @property
    def has_result(self) -> bool:
        """True if `result` was set."""
        return self._result is not _MISSING

    def returned(self, value: Any) -> bool:
        """Returns true if the result equals `value`. Always true for an indeterminate operation."""
        return self.outcome == "info" or bool(self.result == value)

    def fail(self, reason: str | None = None) -> None:
        """Records that the operation definitely had no effect. Never call this for a timeout."""
        self.outcome, self.error = "fail", reason

    def __enter__(self) -> Operation:
        if self.start_ns >= 0:
            raise SquallError(f"{self} has already been recorded; call `history.operation` for each operation")
        self._history._begin(self)
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: TracebackType | None) -> None:
        self._history._end(self, error)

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


@dataclass
class Annotation:
    """A note on the report's timeline. `end_ns` is None until the annotated interval ends."""

    text: str
    tag: str
    details: str
    color: str
    start_ns: int
    end_ns: int | None


class History:
    """The operations recorded by a test. Safe to use from any number of threads and tasks concurrently."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._origin_ns = time.perf_counter_ns()
        self._last_ns = -1
        self._operations: list[Operation] = []
        self._annotations: list[Annotation] = []
        self._processes: weakref.WeakKeyDictionary[object, int] = weakref.WeakKeyDictionary()
        self._process_count = 0

    def operation(self, function: str, key: Hashable = None, value: Any = None) -> Operation:
        """Returns an operation that lasts as long as its `with` block.

        An exception that leaves the block makes the operation indeterminate: it may take effect at any
        later time, or never. The exception is not caught.
        """
        if not isinstance(function, str):
            raise TypeError(f"`function` must be the operation's name, such as 'read', not {function!r}")
        return Operation(self, function, key, value)

    def annotate(self, text: str, *, tag: str = "test", details: str = "", color: str = "") -> None:
        """Marks the current time in the report. `tag` selects the timeline lane, and `color` is a CSS color."""
        with self._lock:
            now_ns = self._now_ns()
            self._annotations.append(Annotation(text, tag, details, color, now_ns, now_ns))

    @contextmanager
    def annotation(self, text: str, *, tag: str = "test", details: str = "", color: str = "") -> Iterator[None]:
        """Marks the duration of a `with` block in the report, for example to show a fault."""
        with self._lock:
            annotation = Annotation(text, tag, details, color, self._now_ns(), None)
            self._annotations.append(annotation)
        try:
            yield
        finally:
            with self._lock:
                annotation.end_ns = self._now_ns()

    @property
    def operations(self) -> list[Operation]:
        """The operations so far, ordered by start time. In-flight operations are returned as indeterminate copies."""
        with self._lock:
            return [it if it.end_ns is not None else _indeterminate(it) for it in self._operations]

    def __len__(self) -> int:
        return len(self._operations)

    def _now_ns(self) -> int:
        # Keep timestamps strictly increasing, even if the clock is coarse.
        self._last_ns = max(self._last_ns + 1, time.perf_counter_ns() - self._origin_ns)
        return self._last_ns

    def _begin(self, operation: Operation) -> None:
        actor = _current_task() or threading.current_thread()
        with self._lock:
            if actor not in self._processes:
                self._processes[actor] = self._process_count
                self._process_count += 1
            operation.process, operation.start_ns = self._processes[actor], self._now_ns()
            self._operations.append(operation)

    def _end(self, operation: Operation, error: BaseException | None) -> None:
        text = None if error is None else repr(error)
        with self._lock:
            operation.end_ns = self._now_ns()
            if operation.outcome == "fail":
                operation.error = operation.error or text
            elif error is None:
                operation.outcome = "ok"
            else:
                operation.error, operation._result = text, _MISSING

    def _annotations_so_far(self) -> list[Annotation]:
        """Returns copies of the annotations, with any that are still open ending at the current time."""
        with self._lock:
            annotations, now_ns = list(map(copy.copy, self._annotations)), self._now_ns()
        for annotation in annotations:
            annotation.end_ns = now_ns if annotation.end_ns is None else annotation.end_ns
        return annotations


def _indeterminate(operation: Operation) -> Operation:
    unfinished = copy.copy(operation)
    unfinished.outcome, unfinished._result = "info", _MISSING
    return unfinished


def _current_task() -> object:
    try:
        return asyncio.current_task()
    except RuntimeError:
        return None
