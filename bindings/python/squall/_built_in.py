"""Converts operations for a built-in model. Values that differ in Python must differ in JSON."""

from __future__ import annotations

import datetime
import enum
import json
import math
import uuid
from collections import deque
from collections.abc import Hashable, Mapping
from collections.abc import Set as AbstractSet
from decimal import Decimal
from fractions import Fraction
from typing import Any

from ._errors import SquallError
from ._operation import Operation

NESTING_MAX = 32

#: Types with values that JSON cannot represent. These are sent by name, which preserves equality but not arithmetic.
_NAMED_TYPES = (int, float, Decimal, Fraction, uuid.UUID, datetime.date, datetime.time, datetime.timedelta)
#: Parts of the names and aliases of the models that add or order their values.
_ARITHMETIC_MODELS = ("counter", "bank", "mutex", "lock", "log", "kafka", "etcd", "versioned")


class BuiltInModel:
    """Encodes one history's keys and values for the squall binary."""

    def __init__(self, model: str) -> None:
        self._is_arithmetic = any(part in model.lower() for part in _ARITHMETIC_MODELS)
        self._has_priorities = "priority" in model.lower() or "heap" in model.lower()
        self._value_names: dict[Hashable, str] = {}
        #: Maps each encoded key name to the original key. The binary uses "" for operations without a key.
        self.keys: dict[str, Hashable] = {"": None}
        self._key_names: dict[Hashable, str] = {}
        # Bytes and named values are sent as strings. This records each string's original type.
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
        if isinstance(value, float) and value.is_integer():
            # The binary treats 1.0 as 1, but rejects large floats.
            value = int(value)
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
        if isinstance(value, _NAMED_TYPES):
            return self._name(value)
        raise SquallError(
            f"a built-in model cannot compare {value!r}; record None, a number, a string, bytes, a UUID, a date or a "
            "collection, or write a custom model"
        )

    def _name(self, value: Hashable) -> str:
        if self._has_priorities and isinstance(value, Fraction):
            return f"{value.numerator}/{value.denominator}"
        if self._has_priorities and isinstance(value, (int, float, Decimal)):
            # A priority queue compares such strings as numbers.
            return f"{Decimal(value):E}"
        if self._is_arithmetic:
            raise SquallError(f"this model needs 64-bit integers, not {value!r}; limit the values, or write a custom model")
        # Equal values may have different representations, such as Decimal("1.0") and Decimal("1").
        name = self._value_names.setdefault(value, f"<{value!r}>")
        self._claim(name, object)
        return name

    def _text(self, value: str | bytes | bytearray) -> str:
        text, kind = (value, str) if isinstance(value, str) else (value.decode("latin-1"), bytes)
        self._claim(text, kind)
        return text

    def _claim(self, text: str, kind: type) -> None:
        first = self._text_types.setdefault(text, kind)
        if first is not kind:
            raise SquallError(f"the history contains {text!r} both as {first.__name__} and as {kind.__name__}; convert one to the other")


def _order(item: Any) -> str:
    return json.dumps(item, sort_keys=True)
