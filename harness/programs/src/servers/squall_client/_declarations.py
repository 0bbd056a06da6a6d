"""The decorators with which a client declares an application's operations and checks."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any, Callable, TypeVar, overload

Method = TypeVar("Method", bound=Callable[..., Any])


class Generator:
    """The source of an argument's values. Squall draws them when it generates a plan."""

    def __init__(self, declaration: object) -> None:
        self._declaration = declaration


def unique() -> Generator:
    """An integer that no other argument of the run has. Explanations find it in messages and logs."""
    return Generator("unique")


def choice(values: Iterable[object]) -> Generator:
    """One of these JSON values. A `range` may be as large as 64-bit integers allow."""
    if isinstance(values, range) and values.step == 1 and values:
        return Generator({"integer": [values[0], values[-1]]})
    choices = sorted(values, key=repr) if isinstance(values, (set, frozenset)) else list(values)
    if not choices:
        raise ValueError("choice needs at least one value")
    json.dumps(choices, allow_nan=False)
    return Generator({"choice": choices})


def result_of(function: str) -> Generator:
    """The result of a recent successful call of another operation, by any client."""
    return Generator({"result_of": function})


def argument_of(function: str, argument: str) -> Generator:
    """An argument of a recent successful call of another operation, by any client."""
    return Generator({"argument_of": [function, argument]})


@overload
def operation(method: Method, /) -> Method: ...
@overload
def operation(*, weight: int = 3, read_only: bool = False, **arguments: Generator) -> Callable[[Method], Method]: ...
def operation(method: Any = None, /, *, weight: int = 3, read_only: bool = False, **arguments: Generator) -> Any:
    """Declares something that a user of the application does. Each argument needs a generator, such as `unique()`."""
    for name, generator in arguments.items():
        if not isinstance(generator, Generator):
            raise TypeError(f"{name} must be unique(), choice(…), result_of(…) or argument_of(…), not {generator!r}")
    args = {name: generator._declaration for name, generator in arguments.items()}
    return _declare(method, kind="operation", weight=_count("weight", weight), read_only=bool(read_only), args=args)


@overload
def invariant(method: Method, /) -> Method: ...
@overload
def invariant(*, weight: int = 1) -> Callable[[Method], Method]: ...
def invariant(method: Any = None, /, *, weight: int = 1) -> Any:
    """Declares assertions that hold at any time, even during faults and while other clients are active."""
    return _declare(method, kind="invariant", weight=_count("weight", weight))


@overload
def final_check(method: Method, /) -> Method: ...
@overload
def final_check(*, within_s: int = 30) -> Callable[[Method], Method]: ...
def final_check(method: Any = None, /, *, within_s: int = 30) -> Any:
    """Declares assertions that hold at most `within_s` seconds after the recovery. The method may take a `History`."""
    return _declare(method, kind="final_check", within_s=_count("within_s", within_s))


def setup(method: Method, /) -> Method:
    """Declares a method that runs before all operations and faults. It is retried until it succeeds once."""
    _declare(method, kind="setup")
    return method


def _count(name: str, value: object) -> int:
    if type(value) is not int or value < 0:
        raise ValueError(f"{name} must be a whole number of at least 0, not {value!r}")
    return value


def _declare(method: Any, **declaration: object) -> Any:
    """Marks a method, or returns a decorator that does if the method is `None`."""
    if method is None:
        return lambda decorated: _declare(decorated, **declaration)
    if not callable(method):
        raise TypeError(f"@{declaration['kind']} takes only keyword arguments")
    if hasattr(method, "_squall"):
        raise TypeError(f"{method.__name__} has two of Squall's decorators; use a method for each")
    method._squall = declaration
    return method
