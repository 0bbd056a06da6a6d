"""Converts operations for a built-in model. Values that differ in Python must differ in JSON."""

from __future__ import annotations

import enum
import json
import math
from collections import deque
from collections.abc import Hashable, Mapping
from collections.abc import Set as AbstractSet
from typing import Any

from ._errors import SquallError
from ._history import Operation

NESTING_MAX = 32


class BuiltInModel:
    """Encodes one history's keys and values for the squall binary."""

    def __init__(self) -> None:
        #: Maps each encoded key name to the original key. The binary uses "" for operations without a key.
        self.keys: dict[str, Hashable] = {"": None}
        self._key_names: dict[Hashable, str] = {}
        # JSON has no bytes type, so bytes are sent as strings. This records each string's original type.
        self._text_types: dict[str, type] = {}

    def fields(self, operation: Operation) -> dict[str, Any]:
        """Returns the key, the value and the result of an operation."""
        try:
            fields = {"value": self.value(operation.value)}
            if operation.key is not None:
                fields["key"] = self.key(operation.key)
            if operation.has_result:
                fields["result"] = self.value(operation.result)
        except SquallError as error:
            raise SquallError(f"{operation!r}: {error}") from None
        return fields

    def key(self, key: Hashable) -> str:
        """Returns a unique string name for `key`."""
        if key not in self._key_names:
            name = key if isinstance(key, str) and key else repr(key)
            while name in self.keys:
                name += "'"
            self.keys[name], self._key_names[key] = key, name
        return self._key_names[key]

    def value(self, value: Any, depth: int = 0) -> Any:
        """Converts a value to a JSON-compatible form."""
        if depth > NESTING_MAX:
            raise SquallError(f"the value is nested more than {NESTING_MAX} levels deep; record a simpler one")
        if isinstance(value, enum.Enum):
            return self.value(value.value, depth)
        if value is None or (isinstance(value, int) and -(2**63) <= value < 2**64):
            return value
        if isinstance(value, float) and math.isfinite(value):
            return value
        if isinstance(value, (str, bytes, bytearray)):
            return self._text(value)
        if isinstance(value, (list, tuple, deque)):
            return [self.value(item, depth + 1) for item in value]
        if isinstance(value, Mapping) and all(isinstance(name, str) for name in value):
            return {name: self.value(item, depth + 1) for name, item in value.items()}
        if isinstance(value, (Mapping, AbstractSet)):
            items = value.items() if isinstance(value, Mapping) else value
            return sorted((self.value(item, depth + 1) for item in items), key=_order)
        raise SquallError(
            f"a built-in model cannot compare {value!r}; record None, a 64-bit number, a string, bytes or a collection, "
            "or write a custom model"
        )

    def _text(self, value: str | bytes | bytearray) -> str:
        text, kind = (value, str) if isinstance(value, str) else (value.decode("latin-1"), bytes)
        if self._text_types.setdefault(text, kind) is not kind:
            raise SquallError(f"the history contains {text!r} both as str and as bytes; decode the bytes, or encode the string")
        return text


def _order(item: Any) -> str:
    return json.dumps(item, sort_keys=True)
