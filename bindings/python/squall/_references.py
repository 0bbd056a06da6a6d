"""Detects changes to recorded objects that cannot be copied, such as connections and sentinels."""

from __future__ import annotations

import enum
import functools
import inspect
import itertools
from collections import deque
from contextlib import suppress
from types import MemberDescriptorType

#: How many values of each attribute, and how many nested objects, are watched. A handle may refer to an entire system.
WATCHED_VALUES_MAX = 256
WATCHED_OBJECTS_MAX = 32

_SCALARS = (type(None), bool, int, float, str, bytes)


class Reference:
    """An object, and the contents of its attributes when it was recorded."""

    def __init__(self, target: object) -> None:
        self.target = target
        self._contents = {name: _contents(value) for name, value in attributes(target).items()}

    def changed_attributes(self) -> set[str]:
        """Returns the names of the attributes that have been changed, added or removed."""
        before, now = self._contents, Reference(self.target)._contents
        changed = {name for name in before if not _are_same(before[name], now.get(name, []))}
        return changed | {name for name in now if name not in before and not self._is_cache(name)}

    def _is_cache(self, name: str) -> bool:
        """Returns true for attributes that even immutable objects gain on first use, such as `Path._str`."""
        return name.startswith("_") or isinstance(getattr(type(self.target), name, None), functools.cached_property)


def watch(root: object) -> list[Reference]:
    """Returns references to `root` and the objects nested in it, nearest first."""
    references, seen = [Reference(root)], {id(root)}
    for reference in references:
        for value in itertools.chain.from_iterable(reference._contents.values()):
            if len(references) == WATCHED_OBJECTS_MAX:
                return references
            if id(value) not in seen and not isinstance(value, (*_SCALARS, enum.Enum)) and attributes(value):
                seen.add(id(value))
                references.append(Reference(value))
    return references


def attributes(target: object) -> dict[str, object]:
    """Returns an instance's attributes, including its slots."""
    if isinstance(target, type) or inspect.ismodule(target):
        return {}
    found = dict(getattr(target, "__dict__", {}))
    for base in type(target).__mro__:
        if "__slots__" in vars(base):
            for name, member in list(vars(base).items()):
                if isinstance(member, MemberDescriptorType):
                    with suppress(AttributeError):
                        found[name] = member.__get__(target)
    return found


def _contents(root: object) -> list[object]:
    """Lists the values in `root` and its nested collections, breadth first."""
    values = [root]
    for value in values:
        room = WATCHED_VALUES_MAX - len(values)
        if room <= 0:
            break
        if isinstance(value, dict):
            values += [len(value), *itertools.islice(value, room // 2), *itertools.islice(value.values(), room // 2)]
        elif isinstance(value, (list, tuple, deque, set, frozenset, bytearray)):
            values += [len(value), *itertools.islice(value, room)]
    return values


def _are_same(before: list[object], now: list[object]) -> bool:
    return len(before) == len(now) and all(
        old is new or (type(old) in _SCALARS and type(old) is type(new) and old == new) for old, new in zip(before, now)
    )
