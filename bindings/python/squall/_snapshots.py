"""Copies and compares mutable values: arguments, results and model states.

Lists, dicts, sets, deques and byte arrays are copied. Any other object must not change.
"""

from __future__ import annotations

import copy
from collections import deque
from typing import Any


def snapshot(value: Any) -> Any:
    """Recursively copies the collections in `value`, so that later mutations do not affect the copy."""
    if type(value) is tuple:
        return tuple(map(snapshot, value))
    if isinstance(value, tuple) and hasattr(value, "_make"):
        return value._make(map(snapshot, value))
    if isinstance(value, dict):
        entries = copy.copy(value)
        for key, item in value.items():
            entries[key] = snapshot(item)
        return entries
    if isinstance(value, (list, deque)):
        items = copy.copy(value)
        items.clear()
        items.extend(map(snapshot, value))
        return items
    return copy.copy(value) if isinstance(value, (set, bytearray)) else value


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
