"""Answers the checker's queries from a model, which is written like a `squall.Model`."""

from __future__ import annotations

from collections.abc import Collection, Iterator
from copy import deepcopy
from typing import Any

from ._history import Operation


class Illegal(Exception):
    """Raise this from a model's `step` to say why an operation is illegal. `squall.Illegal` works too."""


class ModelServer:
    """Keeps the states of one check. The checker knows each by its `repr`, which it also shows to the user."""

    def __init__(self, model: Any, read_only: Collection[str]) -> None:
        if isinstance(model, type) or not all(callable(getattr(model, name, None)) for name in ("initial", "step")):
            raise TypeError(f"the model must be an object with the methods `initial` and `step`, not {model!r}")
        self._model, self._read_only = model, read_only
        self._states: dict[str, Any] = {}

    def answer(self, query: dict[str, Any]) -> dict[str, Any]:
        if "init" in query:
            return {"states": [self._name(self._model.initial())], "ignores": ["times"]}
        if "key" in query:
            operation = _operation(query["key"])
            key = getattr(self._model, "partition", lambda _: None)(operation)
            is_read_only = getattr(self._model, "is_read_only", lambda _: operation.function in self._read_only)
            return {"key": key, "read_only": bool(is_read_only(operation))}
        states = []
        try:
            following = self._model.step(deepcopy(self._states[query["state"]]), _operation(query))
            if not isinstance(following, Iterator):
                raise TypeError(f"`step` returned {following!r}; it must `yield` the next state, or nothing")
            for state in following:
                states.append(self._name(state))
        except Exception as error:
            if not any(kind.__name__ == Illegal.__name__ for kind in type(error).__mro__):
                raise
            return {"states": states, "why": str(error)}
        return {"states": states}

    def _name(self, state: Any) -> str:
        name, copy = _describe(state), deepcopy(state)
        if copy != state:
            raise TypeError(f"the state {name} is compared by its identity; use plain values, or a dataclass")
        # Different states may print alike.
        while self._states.setdefault(name, copy) != state:
            name += "'"
        return name


def _describe(state: object) -> str:
    """Like `repr`, but independent of the order of a set, which a copy may change."""
    if isinstance(state, (set, frozenset)):
        return "{" + ", ".join(sorted(map(_describe, state))) + "}"
    if isinstance(state, dict):
        return "{" + ", ".join(f"{_describe(key)}: {_describe(item)}" for key, item in state.items()) + "}"
    if isinstance(state, (list, tuple)):
        return "[" + ", ".join(map(_describe, state)) + "]"
    if hasattr(state, "__dataclass_fields__"):
        return _describe({name: getattr(state, name) for name in state.__dataclass_fields__})
    return repr(state)


def _operation(query: dict[str, Any]) -> Operation:
    return Operation(
        {
            "f": query["input"]["f"],
            "args": query["input"]["value"],
            "outcome": "ok" if "output" in query else "info",
            "result": query.get("output", {}).get("value"),
            "process": query["process"],
        }
    )
