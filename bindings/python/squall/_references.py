"""Guards recorded objects that cannot be copied, such as connections and sentinels.

A model may compare such an object and read its unchanged attributes. Reading an attribute that has changed since it was
recorded is an error, because the model would see a value that the operation never had.
"""

from __future__ import annotations

import enum
import functools
import inspect
import itertools
import threading
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from types import MemberDescriptorType, SimpleNamespace
from typing import Any

from ._errors import SquallError

#: How many values of each attribute, and how many nested objects, are watched. A handle may refer to an entire system.
WATCHED_VALUES_MAX = 256
WATCHED_OBJECTS_MAX = 32

_SCALARS = (type(None), bool, int, float, str, bytes)
_guard_lock = threading.RLock()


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
            if id(value) not in seen and not isinstance(value, (*_SCALARS, enum.Enum, SimpleNamespace)) and attributes(value):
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
        elif isinstance(value, SimpleNamespace):
            values += attributes(value).values()
    return values


def _are_same(before: list[object], now: list[object]) -> bool:
    return len(before) == len(now) and all(
        old is new or (type(old) in _SCALARS and type(old) is type(new) and old == new) for old, new in zip(before, now)
    )


class ChangeGuard:
    """Detects whether a model reads the changed attributes of recorded objects."""

    def __init__(self, references: Iterable[Reference]) -> None:
        self._changes: dict[int, set[str]] = {}
        self._classes: set[type] = set()
        for reference in references:
            if names := reference.changed_attributes():
                self._changes.setdefault(id(reference.target), {"__dict__"}).update(names)
                self._classes.add(type(reference.target))

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Raises `SquallError` if this thread reads a changed attribute inside the `with` block."""
        if not self._classes:
            yield
            return
        with _guard_lock, ExitStack() as cleanup:
            for kind in self._classes:
                self._intercept_reads(kind, cleanup)
            yield

    def _intercept_reads(self, kind: Any, cleanup: ExitStack) -> None:
        # A proxy would avoid patching the class, but would break models that compare objects with `is`.
        original, thread = kind.__getattribute__, threading.get_ident()
        is_inherited = "__getattribute__" not in vars(kind)

        def read(target: object, name: str) -> Any:
            if name in self._changes.get(id(target), ()) and threading.get_ident() == thread:
                raise _changed(f"{kind.__name__}.{name}")
            return original(target, name)

        try:
            kind.__getattribute__ = read
        except TypeError:
            raise _changed(f"an instance of {kind.__name__}") from None
        if is_inherited:
            cleanup.callback(delattr, kind, "__getattribute__")
        else:
            cleanup.callback(setattr, kind, "__getattribute__", original)


def _changed(what: str) -> SquallError:
    return SquallError(
        f"{what} changed after it was recorded, and a copy of the object would not have been equal to it; record the "
        "attributes that the model needs, or a dataclass"
    )
