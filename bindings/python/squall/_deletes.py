"""A model for key-value histories whose deletes report whether the key existed, which the protocol cannot express."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import Any, Callable

from ._built_in import BuiltInModel
from ._operation import Operation
from ._own_model import Illegal

_READS = ("read", "get", "r")


def reports_existence(operation: Operation) -> bool:
    """Returns true for a completed delete whose result is a bool."""
    return operation.function == "delete" and operation.outcome == "ok" and operation.has_result and isinstance(operation.result, bool)


class KeyValueWithDeletes:
    """Checks operations that a built-in model has already accepted without the results of their deletes.

    The state is "initial", "absent", or a dict that holds the encoded value.
    """

    def __init__(self, operations: list[Operation], initial: Callable[[Hashable], Any]) -> None:
        self._encode, self._initial = BuiltInModel("kv").value, initial
        self._has_appends = any(it.function == "append" for it in operations)
        self._list_keys = {it.key for it in operations if it.has_result and isinstance(self._encode(it.result), list)}

    def initial(self) -> Any:
        return "initial"

    def partition(self, operation: Operation) -> Hashable:
        return operation.key

    def is_read_only(self, operation: Operation) -> bool:
        return operation.function in _READS

    def step(self, before: Any, operation: Operation) -> Iterator[Any]:
        state = before
        if state == "initial":
            initial = self._encode(self._initial(operation.key))
            state = "absent" if initial is None else {"value": initial}
        current = None if state == "absent" else state["value"]
        value = self._encode(operation.value)
        if operation.function == "delete":
            # Stores differ in whether a key exists after an empty value was written to it.
            is_ambiguous = state != "absent" and self._are_equal(current, None)
            if reports_existence(operation) and not is_ambiguous and operation.result != (state != "absent"):
                raise Illegal("the key is absent" if operation.result else "the key exists")
            yield "absent"
        elif operation.function in _READS:
            if operation.outcome == "ok" and self._are_equal(current, self._encode(operation.result)):
                yield before
        elif operation.function == "cas":
            swaps = self._are_equal(current, value[0])
            if operation.returned(swaps):
                yield {"value": value[1]} if swaps else state
        elif operation.function == "append":
            yield {"value": self._appended(operation.key, current, value)}
        else:
            yield {"value": value}

    def _appended(self, key: Hashable, current: Any, element: Any) -> Any:
        is_text = isinstance(element, str) and key not in self._list_keys
        if self._are_equal(current, None):
            return element if is_text else [element]
        if is_text and isinstance(current, str):
            return current + element
        return [*current, element] if isinstance(current, list) else [current, element]

    def _are_equal(self, left: Any, right: Any) -> bool:
        empty: tuple[object, ...] = (None, "", [], {}) if self._has_appends else ()
        return (left in empty and right in empty) or _comparable(left) == _comparable(right)


def _comparable(value: Any) -> Any:
    """Makes `True` differ from 1, as it does in the built-in models."""
    if isinstance(value, dict):
        return {name: _comparable(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_comparable(item) for item in value]
    return isinstance(value, bool), value
