"""Copies and compares nested collections: arguments, results and model states."""

from __future__ import annotations

import copy
import enum
from collections import deque
from collections.abc import ItemsView, Iterable, KeysView, ValuesView
from types import MappingProxyType
from typing import Any, Callable

#: Immutable types without parts. A collection of only these is copied and compared without a Python call per element.
_ATOMS = frozenset({type(None), bool, int, float, str, bytes})
#: Atoms that never equal one of another type in this set, as `True` and `1.0` equal `1`.
_EXACT_ATOMS = frozenset({type(None), int, str})


def snapshot(
    value: Any,
    map_object: Callable[[Any], Any] = lambda it: it,
    note_keys: Callable[[Iterable[Any]], None] = lambda _: None,
) -> Any:
    """Recursively copies the collections in `value`, so that later mutations do not affect the copy.

    Dict keys and set elements are not copied, but passed to `note_keys`. Other objects go through `map_object`.
    """
    kind = type(value)
    if kind in _ATOMS:
        return value
    if kind is list or kind is tuple:
        if _ATOMS.issuperset(map(type, value)):
            return value[:]
        return kind([snapshot(it, map_object, note_keys) for it in value])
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
    if not (is_named_tuple or isinstance(value, (list, deque))):
        return map_object(value)
    items = [snapshot(it, map_object, note_keys) for it in value]
    if is_named_tuple:
        return value._make(items)
    sequence = copy.copy(value)
    sequence.clear()
    sequence.extend(items)
    return sequence


def copier(value: Any) -> Callable[[Any], Any]:
    """Returns the fastest function that makes a snapshot of `value`, and of its snapshots."""
    kind = type(value)
    if kind in (list, deque, dict) and _ATOMS.issuperset(map(type, value.values() if kind is dict else value)):
        shallow: Callable[[Any], Any] = kind.copy
        return shallow
    return tuple if kind is tuple and _ATOMS.issuperset(map(type, value)) else snapshot


def is_compared_by_identity(value: object) -> bool:
    """Returns true if `value` has no value-based `__eq__`, so that no copy is equal to it."""
    equals: object = type(value).__eq__
    return equals is object.__eq__ and value is not None and not isinstance(value, enum.Enum)


def identity(value: Any) -> tuple[object, ...]:
    """Returns a key that is equal only for values with the same types and contents.

    Dict order is significant, because a model may depend on it.
    """
    kind = type(value)
    if kind in _ATOMS:
        return kind, value
    if isinstance(value, (list, tuple, deque, bytearray)):
        # The first element of a key tells these two forms apart.
        return (None, kind, *value) if _EXACT_ATOMS.issuperset(map(type, value)) else (kind, tuple(map(identity, value)))
    if isinstance(value, dict):
        return kind, identity(tuple(value)), identity(tuple(value.values()))
    if isinstance(value, (set, frozenset)):
        is_exact = _EXACT_ATOMS.issuperset(map(type, value))
        return (None, kind, frozenset(value)) if is_exact else (kind, frozenset(map(identity, value)))
    return kind, value
