"""Turns a Python function into a model program for Squall. Copy this file beside your model."""

import json
import sys
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple


class Operation(NamedTuple):
    """A recorded operation. Without `has_output` it is indeterminate, and any result is possible."""

    input: Any
    output: Any
    has_output: bool


class Illegal(Exception):
    """Says that an operation is not possible in a state, and why."""


def serve(
    initial: Any,
    step: Callable[[Any, Operation], Iterable[Any]],
    key: Callable[[Operation], Any] = lambda _: None,
    read_only: Callable[[Operation], bool] = lambda _: False,
    indeterminate: Callable[[Operation], bool] = lambda _: False,
) -> None:
    """Answers the questions of Squall until its input ends.

    `step` returns or yields the states that may follow an operation: none if it is illegal. States
    go through JSON, so a tuple comes back as a list. `key` names the object of an operation; each
    object starts in the state `initial`. `read_only` is true for an operation that never changes
    the state. `indeterminate` is true for one that may take effect after its return, or never.
    """
    decode = json.JSONDecoder().raw_decode
    encode = json.JSONEncoder(sort_keys=True, allow_nan=False, check_circular=False).encode
    # What the model prints must not be taken for an answer.
    answers, sys.stdout = sys.stdout.buffer, sys.stderr
    for line in sys.stdin.buffer:
        question = decode(line.decode())[0]
        call = question.get("key", question)
        operation = Operation(call.get("input"), call.get("output"), "output" in call)
        answer: dict[str, Any]
        if "init" in question:
            answer = {"states": [initial]}
        elif "key" in question:
            answer = {
                "key": key(operation),
                "read_only": bool(read_only(operation)),
                "indeterminate": bool(indeterminate(operation)),
            }
        else:
            try:
                answer = {"states": list(step(question["state"], operation))}
            except Illegal as reason:
                answer = {"states": [], "why": str(reason)}
        answers.write(encode(answer).encode() + b"\n")
        answers.flush()
