"""Remembers the state that an operation's value or result had when it was recorded.

Collections are copied. Other objects keep their identity, because the test and the model may depend on it, and are
replaced with a copy only if they have changed.
"""

from __future__ import annotations

import enum
import io
import pickle
from collections.abc import Iterable
from typing import Any

from ._errors import SquallError
from ._references import Reference, watch
from ._snapshots import is_compared_by_identity, snapshot

_IMMUTABLE = (type(None), int, float, str, bytes, enum.Enum, type)


class RecordedObjects:
    """The earlier state of the objects in one value."""

    def __init__(self) -> None:
        #: The objects that no copy can replace.
        self.references: list[Reference] = []
        self._pickles: dict[int, _Pickle] = {}

    def note(self, value: Any) -> Any:
        """Remembers the state of an object, and returns the object."""
        if isinstance(value, _IMMUTABLE):
            return value
        try:
            self._pickles[id(value)] = pickled = _Pickle(value)
        except Exception:  # noqa: BLE001 - An object can refuse to be pickled with any exception.
            self.watch([value])
        else:
            self.watch(pickled.kept)
        return value

    def watch(self, objects: Iterable[object]) -> None:
        """Remembers enough about each object to detect a change."""
        for target in objects:
            if not isinstance(target, _IMMUTABLE):
                self.references += watch(target)

    def restore(self, value: Any) -> Any:
        """Replaces the changed objects in `value` with copies of their earlier state. Returns `value` if there are none."""
        copies = {number: it.load() for number, it in self._pickles.items() if it.is_outdated()}
        return snapshot(value, lambda it: copies.get(id(it), it)) if copies else value


NO_OBJECTS = RecordedObjects()


def record(value: Any) -> tuple[Any, RecordedObjects]:
    """Returns `value` with its collections copied, and the state of the other objects in it."""
    if isinstance(value, _IMMUTABLE):
        return value, NO_OBJECTS
    objects = RecordedObjects()
    return snapshot(value, objects.note, objects.watch), objects


class _Pickle:
    """An object's state. Nested objects that are compared by identity are kept as they are."""

    def __init__(self, original: object) -> None:
        buffer = io.BytesIO()
        self.kept: list[object] = []
        _Pickler(buffer, self.kept).dump(original)
        self._original, self._data = original, buffer.getvalue()

    def is_outdated(self) -> bool:
        try:
            return _Pickle(self._original)._data != self._data
        except Exception:  # noqa: BLE001 - It could be pickled before, so it has changed.
            return True

    def load(self) -> object:
        try:
            return _Unpickler(io.BytesIO(self._data), self.kept).load()
        except Exception as error:
            raise SquallError(
                f"a {type(self._original).__name__} changed after it was recorded, and cannot be restored ({error}); record the "
                "attributes that the model needs"
            ) from error


class _Pickler(pickle.Pickler):
    def __init__(self, file: io.BytesIO, kept: list[object]) -> None:
        super().__init__(file)
        self._kept = kept

    def persistent_id(self, value: object) -> int | None:
        if not is_compared_by_identity(value):
            return None
        self._kept.append(value)
        return id(value)


class _Unpickler(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, kept: list[object]) -> None:
        super().__init__(file)
        self._kept = {id(it): it for it in kept}

    def persistent_load(self, number: int) -> object:
        return self._kept[number]
