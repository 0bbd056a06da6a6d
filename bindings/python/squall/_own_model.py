"""Answers the command's questions with a model in Python. States and operations travel as numbers."""

from __future__ import annotations

import enum
from collections.abc import Hashable, Iterator
from typing import Any, Protocol

from ._errors import SquallError
from ._history import Operation
from ._snapshots import identity, snapshot


class Illegal(Exception):
    """Raised by `Model.step` to say why an operation is not possible. The explanation shows the message."""


class Model(Protocol):
    """A model of your own. Each key is an object of its own, which begins in the state `initial()`.

    Two more methods are optional. `partition(operation)` names the object in place of the key.
    `is_read_only(operation)` is true for an operation that never changes the state, which makes
    explanations shorter.
    """

    def initial(self) -> Any:
        """Returns the state before the first operation."""

    def step(self, state: Any, operation: Operation, /) -> Iterator[Any]:
        """Yields each state that may follow an operation, and none if it is illegal.

        It may change `state`, which is a copy. It gets no failed operations. For an indeterminate
        one, it yields the states that follow if the operation takes effect.
        """


class OwnModel:
    """A model with the states that it has reached in one check."""

    def __init__(self, model: Model, operations: list[Operation]) -> None:
        if isinstance(model, type) or not all(callable(getattr(model, it, None)) for it in ("initial", "step")):
            raise TypeError(
                f"the model is {model!r}; give the name of a built-in one, or an object with the methods `initial` and `step`"
            )
        if not hasattr(model, "partition") and len({it.key is None for it in operations}) > 1:
            raise SquallError(
                "some operations have a key and others do not; give a key to all, or let the method `partition` of the "
                "model return None for all"
            )
        self._model, self._operations = model, operations
        self._states: list[Any] = []
        self._state_numbers: dict[Hashable, int] = {}
        self._partitions: dict[Hashable, int] = {}
        #: The key of each partition, by the name that the command has for it.
        self.keys: dict[str, Hashable] = {}

    def fields(self, number: int, operation: Operation) -> dict[str, Any]:
        """Returns the numbers by which the command knows an operation."""
        key = getattr(self._model, "partition", lambda it: it.key)(operation)
        partition = self._partitions.setdefault(key, len(self._partitions))
        self.keys[str(partition)] = key
        is_read_only = getattr(self._model, "is_read_only", lambda _: False)
        read_only = operation.outcome != "fail" and bool(is_read_only(operation))
        call = {"number": number, "partition": partition, "read_only": read_only}
        return {"call": call} if key is None else {"call": call, "key": str(key)}

    def answer(self, question: dict[str, Any]) -> dict[str, Any]:
        """Answers a question of the command."""
        if "init" in question:
            return {"states": [self._number(self._model.initial())]}
        if "describe" in question:
            asked = question["describe"]
            return {"text": str(self._operations[asked["input"]]) if "input" in asked else repr(self._states[asked["state"]])}
        states = []
        try:
            following: object = self._model.step(snapshot(self._states[question["state"]]), self._operations[question["input"]])
            # A state may be a list itself, so a returned list would be ambiguous.
            if not isinstance(following, Iterator):
                raise TypeError(f"`step` has returned {following!r}; it must `yield` the next state, or nothing")
            for state in following:
                states.append(self._number(state))
        except Illegal as reason:
            return {"states": states, "why": str(reason)}
        return {"states": states}

    def _number(self, state: Any) -> int:
        remedy = "use plain values and collections, or a frozen dataclass"
        if _is_compared_by_identity(state):
            raise TypeError(f"the state {state!r} is compared by its identity; {remedy}")
        try:
            number = self._state_numbers.setdefault(identity(state), len(self._states))
        except TypeError as error:
            raise TypeError(f"the state {state!r} has an {error}; {remedy}") from None
        if number == len(self._states):
            self._states.append(snapshot(state))
        return number


def _is_compared_by_identity(state: object) -> bool:
    """Returns true for an ordinary object. A step could change it unnoticed."""
    equals: object = type(state).__eq__
    return equals is object.__eq__ and state is not None and not isinstance(state, enum.Enum)
