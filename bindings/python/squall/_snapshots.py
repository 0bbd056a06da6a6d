"""Copies and compares nested collections: arguments, results and model states."""

from __future__ import annotations

import copy
import enum
from collections import deque
from collections.abc import ItemsView, Iterable, KeysView, ValuesView
from types import MappingProxyType
from typing import Any, Callable


def snapshot(
    value: Any,
    map_object: Callable[[Any], Any] = lambda it: it,
    note_keys: Callable[[Iterable[Any]], None] = lambda _: None,
) -> Any:
    """Recursively copies the collections in `value`, so that later mutations do not affect the copy.

    Dict keys and set elements are not copied, but passed to `note_keys`. Other objects go through `map_object`.
    """
    if value is None or type(value) in (int, str):
        return value
    if isinstance(value, (dict, set, frozenset)):
        note_keys(value)
    if isinstance(value, dict):
        entries = copy.copy(value)
        for key, item in value.items():
            entries[key] = snapshot(item, map_object, note_keys)
        return entries
    if isinstance(value, (set, frozenset, bytearray)):
        return copy.copy(value)
    # A view follows its collection, so it needs a copy of that.
    if isinstance(value, KeysView):
        return snapshot(dict.fromkeys(value), map_object, note_keys).keys()
    if isinstance(value, ItemsView):
        return snapshot(dict(value), map_object, note_keys).items()
    if isinstance(value, ValuesView):
        return snapshot(dict(enumerate(value)), map_object, note_keys).values()
    if isinstance(value, MappingProxyType):
        return snapshot(dict(value), map_object, note_keys)
    if isinstance(value, memoryview) and value.format == "B" and value.ndim == 1:
        return memoryview(value.tobytes())
    is_named_tuple = isinstance(value, tuple) and hasattr(value, "_make")
    if not (is_named_tuple or type(value) is tuple or isinstance(value, (list, deque))):
        return map_object(value)
    items = [snapshot(it, map_object, note_keys) for it in value]
    if is_named_tuple:
        return value._make(items)
    if type(value) is tuple:
        return tuple(items)
    sequence = copy.copy(value)
    sequence.clear()
    sequence.extend(items)
    return sequence


def is_compared_by_identity(value: object) -> bool:
    """Returns true if `value` has no value-based `__eq__`, so that no copy is equal to it."""
    equals: object = type(value).__eq__
    return equals is object.__eq__ and value is not None and not isinstance(value, enum.Enum)


def identity(value: Any) -> tuple[type, object]:
    """Returns a key that is equal only for values with the same types and contents.

    Dict order is significant, because a model may depend on it.
    """
    if isinstance(value, dict):
        return type(value), tuple(map(identity, value.items()))
    if isinstance(value, (tuple, list, deque, bytearray)):
        return type(value), tuple(map(identity, value))
    if isinstance(value, (set, frozenset)):
        return type(value), frozenset(map(identity, value))
    return type(value), value
