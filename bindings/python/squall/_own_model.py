"""Evaluates a custom Python model for the search and for the squall binary, which know states and operations by ids."""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from types import GeneratorType
from typing import Any, Callable, Protocol

from ._errors import SquallError
from ._operation import Operation
from ._snapshots import copier, identity, is_compared_by_identity, snapshot

_REMEDY = "use plain values and collections, or a frozen dataclass"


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
        #: The function that copies each state.
        self._copiers: list[Callable[[Any], Any]] = []
        self._state_numbers: dict[Hashable, int] = {}
        #: Maps a step to the states that may follow. A step is `state * len(operations) + operation`. Integers, and tuples of
        #: them, keep the garbage collector from scanning this table.
        self.steps: dict[int, tuple[int, ...]] = {}
        self._reasons: dict[int, str] = {}
        partition, is_read_only = getattr(model, "partition", None), getattr(model, "is_read_only", None)
        self._keys = [it.key if partition is None else partition(it) for it in operations]
        self._is_read_only = [is_read_only is not None and it.outcome != "fail" and bool(is_read_only(it)) for it in operations]
        by_key: dict[Hashable, list[int]] = {}
        for number, key in enumerate(self._keys):
            by_key.setdefault(key, []).append(number)
        #: The numbers of each partition's operations.
        self.partitions = list(by_key.values())
        self._partition_numbers = {key: number for number, key in enumerate(by_key)}
        #: Maps each partition name used by the binary to the original key.
        self.keys: dict[str, Hashable] = {str(number): key for number, key in enumerate(by_key)}

    def fields(self, number: int) -> dict[str, Any]:
        """Returns the request fields that identify an operation and its partition."""
        key = self._keys[number]
        call = {"number": number, "partition": self._partition_numbers[key], "read_only": self._is_read_only[number]}
        return {"call": call} if key is None else {"call": call, "key": str(key)}

    def known_steps(self) -> list[tuple[int, int, tuple[int, ...], str | None]]:
        """Returns the steps so far, for a request."""
        return [(*divmod(step, len(self._operations)), states, self._reasons.get(step)) for step, states in self.steps.items()]

    def answer(self, question: dict[str, Any]) -> dict[str, Any]:
        """Responds to an init, describe or step query from the binary."""
        if "input" in question:
            state, number = question["state"], question["input"]
            return {"states": self.step(state, number), "why": self._reasons.get(state * len(self._operations) + number)}
        if "init" in question:
            return {"states": [self.initial()]}
        asked = question["describe"]
        return {"text": str(self._operations[asked["input"]]) if "input" in asked else repr(self._states[asked["state"]])}

    def initial(self) -> int:
        """Returns the initial state."""
        return 0 if self._states else self._number(self._model.initial())

    def step(self, state: int, number: int) -> tuple[int, ...]:
        """Returns the states that may follow an operation. The model takes each step only once."""
        step = state * len(self._operations) + number
        states = self.steps.get(step)
        if states is not None:
            return states
        states = ()
        try:
            following: object = self._model.step(self._copiers[state](self._states[state]), self._operations[number])
            # A state may be a list itself, so a returned list would be ambiguous.
            if not isinstance(following, (GeneratorType, Iterator)):
                raise TypeError(f"`step` returned {following!r}; it must `yield` the next state, or nothing")
            for after in following:
                states += (self._number(after),)
        except Illegal as reason:
            self._reasons[step] = str(reason)
        if self._is_read_only[number] and states.count(state) != len(states):
            raise SquallError(f"the model declared {self._operations[number]!r} read-only, so it must yield the same state or none")
        self.steps[step] = states
        return states

    def _number(self, state: Any) -> int:
        count = len(self._states)
        try:
            number = self._state_numbers.setdefault(identity(state), count)
        except TypeError as error:
            raise TypeError(f"the state {state!r} has an {error}; {_REMEDY}") from None
        if number == count:
            copy = copier(state)
            if copy is snapshot and is_compared_by_identity(state):
                raise TypeError(f"the state {state!r} is compared by its identity; {_REMEDY}")
            self._states.append(copy(state))
            self._copiers.append(copy)
        return number
