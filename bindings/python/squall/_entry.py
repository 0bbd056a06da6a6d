"""What operations and annotations have in common: an interval, and an identity that is the same in every process."""

from __future__ import annotations

import asyncio
import itertools
import os
import pickle
import threading
import uuid
import weakref
from typing import Any, TypeVar

from ._clock import Clock
from ._journal import Journal

#: Protects all histories. It is held during a fork, so that a child never inherits a partial update.
LOCK = threading.RLock()

#: A globally unique name for each thread and task. It is cleared in a forked child.
CLIENTS: weakref.WeakKeyDictionary[object, str] = weakref.WeakKeyDictionary()

_serial_numbers = itertools.count()
_Entry = TypeVar("_Entry", bound="Entry")


class Entry:
    """An interval in a history. Of two copies with the same id, the one with the higher revision is current."""

    def __init__(self) -> None:
        #: Start and end times, in nanoseconds since the history began. `end_ns` is None until the interval ends.
        self.start_ns = -1
        self.end_ns: int | None = None
        self._revision = 0
        self._journal: Journal | None = None

    def _begin(self, clock: Clock, journal: Journal) -> None:
        self._client = _current_client()
        self._id = f"{self._client}-{next(_serial_numbers)}"
        self._journal, self._pid = journal, os.getpid()
        self.start_ns = clock.now_ns()

    def _publish(self) -> None:
        """Sends a change to the other copies. Call it without `LOCK`, because pickling may take the test's own locks."""
        with LOCK:
            # A child that was forked inside a `with` block must not end its parent's operation.
            if self._journal is None or self._pid != os.getpid():
                return
            self._revision += 1
            if not self._journal.is_shared:
                return
        record = self._record()
        with LOCK:
            self._journal.append(record)

    def _record(self) -> bytes:
        """Encodes the id, the revision, and either the pickled entry or the reason why it cannot be pickled."""
        # Another thread may change the entry meanwhile, and its record must supersede this one.
        revision = self._revision
        content: bytes | str
        try:
            content = pickle.dumps(self)
        except Exception as error:  # noqa: BLE001 - This is an error only if another process needs the entry.
            content = f"{getattr(self, 'function', 'annotation')}: {error}"
        return pickle.dumps((self._id, revision, content))

    def __copy__(self: _Entry) -> _Entry:  # noqa: PYI019 - `Self` needs Python 3.11.
        copied = object.__new__(type(self))
        vars(copied).update(vars(self), _journal=None)
        return copied

    def __getstate__(self) -> dict[str, Any]:
        return {**vars(self), "_journal": None}


class Annotation(Entry):
    """A note on the report's timeline."""

    def __init__(self, text: str, tag: str, details: str, color: str) -> None:
        super().__init__()
        self.text, self.tag, self.details, self.color = str(text), str(tag), str(details), str(color)


def _current_client() -> str:
    try:
        task = asyncio.current_task()
    except RuntimeError:
        task = None
    client = task or threading.current_thread()
    if client not in CLIENTS:
        CLIENTS[client] = uuid.uuid4().hex
    return CLIENTS[client]
