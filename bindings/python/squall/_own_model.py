"""Evaluates a custom Python model on behalf of the squall binary. States and operations are exchanged as ids."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from typing import Any, Protocol

from ._errors import SquallError
from ._operation import Operation
from ._snapshots import identity, is_compared_by_identity, snapshot


class Illegal(Exception):
    """Raise this from `Model.step` to say why an operation is illegal. The message appears in the explanation."""


class Model(Protocol):
    """A custom model. Each key is an independent object that starts in the state `initial()`.

    Two more methods are optional. `partition(operation)` identifies the object, overriding the key.
    `is_read_only(operation)` is true for an operation that never changes the state, which makes
    explanations shorter.
    """

    def initial(self) -> Any:
        """Returns the state before the first operation."""

    def step(self, state: Any, operation: Operation, /) -> Iterator[Any]:
        """Yields each state that may follow an operation, and none if it is illegal.

        It may modify `state`, which is a copy. It is never called for failed operations. For an indeterminate
        operation, it should yield the states that result if the operation takes effect.
        """


class OwnModel:
    """Wraps a custom model and interns the states that it reaches during one check."""

    def __init__(self, model: Model, operations: list[Operation]) -> None:
        if isinstance(model, type) or not all(callable(getattr(model, it, None)) for it in ("initial", "step")):
            raise TypeError(
                f"invalid model {model!r}; pass the name of a built-in model, or an object with `initial` and `step` methods"
            )
        if not hasattr(model, "partition") and len({it.key is None for it in operations}) > 1:
            raise SquallError(
                "some operations have a key and others do not; give a key to all of them, or add a `partition` method to the "
                "model that always returns None"
            )
        self._model, self._operations = model, operations
        self._states: list[Any] = []
        self._state_numbers: dict[Hashable, int] = {}
        self._partitions: dict[Hashable, int] = {}
        #: Maps each partition name used by the binary to the original key.
        self.keys: dict[str, Hashable] = {}

    def fields(self, number: int, operation: Operation) -> dict[str, Any]:
        """Returns the request fields that identify an operation and its partition."""
        is_read_only = getattr(self._model, "is_read_only", lambda _: False)
        key = getattr(self._model, "partition", lambda it: it.key)(operation)
        read_only = operation.outcome != "fail" and bool(is_read_only(operation))
        partition = self._partitions.setdefault(key, len(self._partitions))
        self.keys[str(partition)] = key
        call = {"number": number, "partition": partition, "read_only": read_only}
        return {"call": call} if key is None else {"call": call, "key": str(key)}

    def answer(self, question: dict[str, Any]) -> dict[str, Any]:
        """Responds to an init, describe or step query from the binary."""
        if "init" in question:
            return {"states": [self._number(self._model.initial())]}
        if "describe" in question:
            asked = question["describe"]
            return {"text": str(self._operations[asked["input"]]) if "input" in asked else repr(self._states[asked["state"]])}
        return self._step(self._states[question["state"]], self._operations[question["input"]])

    def _step(self, before: Any, operation: Operation) -> dict[str, Any]:
        states = []
        try:
            following: object = self._model.step(snapshot(before), operation)
            # A state may be a list itself, so a returned list would be ambiguous.
            if not isinstance(following, Iterator):
                raise TypeError(f"`step` returned {following!r}; it must `yield` the next state, or nothing")
            for state in following:
                states.append(self._number(state))
        except Illegal as reason:
            return {"states": states, "why": str(reason)}
        return {"states": states}

    def _number(self, state: Any) -> int:
        remedy = "use plain values and collections, or a frozen dataclass"
        if is_compared_by_identity(state):
            raise TypeError(f"the state {state!r} is compared by its identity; {remedy}")
        try:
            number = self._state_numbers.setdefault(identity(state), len(self._states))
        except TypeError as error:
            raise TypeError(f"the state {state!r} has an {error}; {remedy}") from None
        if number == len(self._states):
            self._states.append(snapshot(state))
        return number
