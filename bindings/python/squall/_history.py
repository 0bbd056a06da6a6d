"""Collects operations from threads, asyncio tasks and processes, independently of any model."""

from __future__ import annotations

import copy
import os
import pickle
import warnings
import weakref
from collections.abc import Hashable, Iterator
from contextlib import contextmanager
from typing import Any

from ._clock import Clock
from ._entry import CLIENTS, LOCK, Annotation, Entry
from ._errors import SquallError, SquallWarning
from ._journal import Journal
from ._operation import Operation

_journals: weakref.WeakSet[Journal] = weakref.WeakSet()


class History:
    """The operations recorded by a test. Safe to use from any number of threads, tasks and processes concurrently.

    A forked or unpickled copy on the same machine is the same history: each copy sees the operations of all others.
    """

    def __init__(self) -> None:
        self._clock = Clock()
        self._journal = Journal()
        self._entries: dict[str, Entry] = {}
        self._operation_count = 0
        # Entries from before the journal was shared. A forked child inherits them, but a pickle must include them.
        self._unpublished: list[str] = []
        self._processes: dict[str, int] = {}
        self._is_unpickled = False
        with LOCK:
            _journals.add(self._journal)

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
        annotation = Annotation(text, tag, details, color)
        self._begin(annotation)
        annotation.end_ns = annotation.start_ns
        annotation._publish()

    @contextmanager
    def annotation(self, text: str, *, tag: str = "test", details: str = "", color: str = "") -> Iterator[None]:
        """Marks the duration of a `with` block in the report, for example to show a fault."""
        annotation = Annotation(text, tag, details, color)
        self._begin(annotation)
        try:
            yield
        finally:
            with LOCK:
                annotation.end_ns = self._clock.now_ns()
            annotation._publish()

    def merge(self, *others: History) -> None:
        """Adds the operations and annotations that other histories have recorded so far, without duplicating any.

        Raises `SquallError` if they were recorded on another machine, whose timestamps are not comparable.
        """
        for other in others:
            if not isinstance(other, History):
                raise TypeError(f"cannot merge a {type(other).__name__}; pass each `squall.History` as a separate argument")
            if other._clock.source != self._clock.source:
                raise SquallError(
                    f"the histories use different clocks ({self._clock.source}; {other._clock.source}); run all clients on one machine"
                )
        with LOCK:
            for other in others:
                offset_ns = other._clock.origin_ns - self._clock.origin_ns
                for entry in other._all_entries():
                    if self._is_new(entry._id, entry._revision):
                        self._add_shifted(entry, offset_ns)

    @property
    def operations(self) -> list[Operation]:
        """The operations so far, ordered by start time. In-flight operations are returned as indeterminate copies."""
        with LOCK:
            return [it._so_far() for it in self._all_entries() if isinstance(it, Operation)]

    def __len__(self) -> int:
        with LOCK:
            self._receive()
            return self._operation_count

    def __getstate__(self) -> dict[str, Any]:
        with LOCK:
            self._journal.share()
            entries = [self._entries[it] for it in self._unpublished]
        records = [it._record() for it in entries]
        with LOCK:
            for record in records:
                self._journal.append(record)
            self._unpublished.clear()
            return {"clock": self._clock, "journal": self._journal.export()}

    def __setstate__(self, state: dict[str, Any]) -> None:
        History.__init__(self)
        self._clock, self._is_unpickled = state["clock"], True
        with LOCK:
            self._journal.attach(*state["journal"])

    def _begin(self, entry: Entry) -> None:
        if not self._clock.is_local():
            raise SquallError(f"the history uses the clock of {self._clock.source}; run all clients there, or record a new history")
        # Appending to a file is not atomic on Windows.
        if self._is_unpickled and os.name == "nt":
            raise SquallError("processes cannot share a history on Windows; record one in each process, and `merge` them")
        with LOCK:
            entry._begin(self._clock, self._journal)
            self._store(entry)
            if not self._journal.is_shared:
                self._unpublished.append(entry._id)
        entry._publish()
        if self._journal.is_detached and isinstance(entry, Operation):
            warnings.warn(
                "this copy of the history cannot reach the original, which will not see its operations; keep the original alive and "
                "share its temporary directory, or record a new history and `merge` them",
                SquallWarning,
                stacklevel=3,
            )

    def _add_shifted(self, original: Entry, offset_ns: int) -> None:
        entry = copy.copy(original)
        entry.start_ns += offset_ns
        if entry.end_ns is not None:
            entry.end_ns += offset_ns
        self._store(entry)
        if self._journal.is_shared:
            self._journal.append(entry._record())
        else:
            self._unpublished.append(entry._id)

    def _is_new(self, entry_id: str, revision: int) -> bool:
        return entry_id not in self._entries or self._entries[entry_id]._revision < revision

    def _store(self, entry: Entry) -> None:
        if isinstance(entry, Operation):
            entry.process = self._processes.setdefault(entry._client, len(self._processes))
            if entry._id not in self._entries:
                self._operation_count += 1
        self._entries[entry._id] = entry

    def _receive(self) -> None:
        """Stores what the other copies have recorded."""
        for record in self._journal.unread():
            entry_id, revision, content = pickle.loads(record)
            if not self._is_new(entry_id, revision):
                continue
            try:
                if isinstance(content, str):
                    raise pickle.PicklingError(content)
                self._store(pickle.loads(content))
            except Exception as error:
                raise SquallError(
                    f"cannot transfer an operation between processes ({error}); record plain values, or dataclasses that are "
                    "defined at module level"
                ) from error

    def _all_entries(self) -> list[Entry]:
        self._receive()
        return sorted(self._entries.values(), key=lambda it: it.start_ns)

    def _annotations_so_far(self) -> list[Annotation]:
        """Returns copies of the annotations, with any that are still open ending at the last recorded time."""
        with LOCK:
            entries = self._all_entries()
            annotations = [copy.copy(it) for it in entries if isinstance(it, Annotation)]
        last_ns = max((it.start_ns if it.end_ns is None else it.end_ns for it in entries), default=0)
        for annotation in annotations:
            annotation.end_ns = last_ns if annotation.end_ns is None else annotation.end_ns
        return annotations


def _before_fork() -> None:
    LOCK.acquire()
    for journal in _journals:
        journal.prepare_fork()


def _after_fork_in_child() -> None:
    CLIENTS.clear()
    LOCK.release()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_before_fork, after_in_parent=LOCK.release, after_in_child=_after_fork_in_child)
