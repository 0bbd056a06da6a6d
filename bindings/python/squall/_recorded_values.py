"""Protects an operation's value and result from later mutation.

Objects are copied, unless the copy would differ from the original. Those are kept as guarded references.
"""

from __future__ import annotations

import enum
import io
import pickle
from collections.abc import ItemsView, KeysView, ValuesView
from types import MappingProxyType
from typing import Any

from ._references import Reference, attributes, watch
from ._snapshots import is_compared_by_identity, snapshot

_IMMUTABLE = (type(None), int, float, str, bytes, enum.Enum, type)


def record(value: Any) -> tuple[Any, tuple[Reference, ...]]:
    """Returns a copy of `value`, and references to the objects that it still shares with the original."""
    if isinstance(value, _IMMUTABLE):
        return value, ()
    kept: list[object] = []
    copied = _copy(value, kept)
    objects = [it for it in kept if not isinstance(it, _IMMUTABLE)]
    return copied, tuple(reference for it in objects for reference in watch(it))


def _copy(value: Any, kept: list[object]) -> Any:
    return snapshot(value, lambda it: _copy_object(it, kept), kept.extend)


def _copy_object(value: Any, kept: list[object]) -> Any:
    if isinstance(value, _IMMUTABLE):
        return value
    # Views follow their collection, and cannot be pickled.
    if isinstance(value, KeysView):
        return _copy(dict.fromkeys(value), kept).keys()
    if isinstance(value, ItemsView):
        return _copy(dict(value), kept).items()
    if isinstance(value, ValuesView):
        return _copy(dict(enumerate(value)), kept).values()
    if isinstance(value, MappingProxyType):
        return _copy(dict(value), kept)
    if isinstance(value, memoryview) and value.format == "B" and value.ndim == 1:
        return memoryview(value.tobytes())
    try:
        buffer = io.BytesIO()
        _Pickler(buffer, kept).dump(value)
        buffer.seek(0)
        copied = _Unpickler(buffer, kept).load()
        # Comparing arrays does not return a bool.
        is_faithful = (copied == value) is not False
    except Exception:  # noqa: BLE001 - An object can refuse to be copied with any exception.
        is_faithful = False
    if is_faithful:
        return copied
    kept.append(value)
    return value


def _is_frozen(value: object) -> bool:
    """Returns true for a hashable object that is a frozen dataclass or has no attributes, such as a `Decimal`."""
    if isinstance(value, (tuple, frozenset)):
        return False
    try:
        hash(value)
    except TypeError:
        return False
    return getattr(getattr(value, "__dataclass_params__", None), "frozen", False) or not attributes(value)


class _Pickler(pickle.Pickler):
    """Unlike `copy.deepcopy`, pickling has a hook for leaving nested objects as they are."""

    def __init__(self, file: io.BytesIO, kept: list[object]) -> None:
        super().__init__(file)
        self._kept = kept

    def persistent_id(self, value: object) -> int | None:
        if isinstance(value, _IMMUTABLE) or is_compared_by_identity(value) or _is_frozen(value):
            self._kept.append(value)
            return len(self._kept) - 1
        return None


class _Unpickler(pickle.Unpickler):
    def __init__(self, file: io.BytesIO, kept: list[object]) -> None:
        super().__init__(file)
        self._kept = kept

    def persistent_load(self, position: int) -> object:
        return self._kept[position]
