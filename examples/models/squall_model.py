"""Turns a Python function into a model program for Squall. Copy this file next to your model."""

import json
import marshal
import sys
from collections.abc import Callable, Iterable, Mapping
from types import MappingProxyType
from typing import Any, NamedTuple


class Operation(NamedTuple):
    """A recorded operation. Without `has_output` it is indeterminate, and any result is possible.

    `details` holds the request's other fields, such as `process`, `start`, `end` and `outcome`.
    """

    input: Any
    output: Any
    has_output: bool
    details: Mapping[str, Any] = MappingProxyType({})


class Illegal(Exception):
    """Raised with a reason when an operation is not possible in a state."""


def serve(
    initial: Any,
    step: Callable[[Any, Operation], Iterable[Any]],
    key: Callable[[Operation], Any] = lambda _: None,
    read_only: Callable[[Operation], bool] = lambda _: False,
    indeterminate: Callable[[Operation], bool] = lambda it: it.details.get("outcome") == "info",
    ignores: Iterable[str] = (),
    failures: bool = False,
) -> None:
    """Responds to Squall's requests until stdin closes.

    `step` returns or yields the states that may follow an operation: none if it is illegal. States
    go through JSON, so a tuple comes back as a list. `key` identifies an operation's object; each
    object starts in the state `initial`. `read_only` is true for an operation that never changes
    the state. `indeterminate` is true for one that may take effect after it returns, or never.

    `ignores` may list "process" and "times", which makes the check faster. With `failures`, the
    model also checks the outputs of operations that failed or ended with an error.
    """
    decode = json.JSONDecoder().raw_decode
    encode = json.JSONEncoder(sort_keys=True, allow_nan=False, separators=(",", ":"), check_circular=False).encode
    # Keep anything the model prints out of the response stream.
    answers, sys.stdout = sys.stdout.buffer, sys.stderr
    # The operations so far. They are kept serialized, so that each step gets its own copy.
    operations: list[bytes] = []

    def add_operation(call: dict[str, Any]) -> dict[str, Any]:
        has_output = "output" in call
        fields = (call.pop("input"), call.pop("output", None), has_output, call)
        operations.append(marshal.dumps(fields))
        operation = Operation._make(fields)
        return {
            "key": key(operation),
            "read_only": bool(read_only(operation)),
            "indeterminate": bool(indeterminate(operation)),
        }

    def take_steps(state: bytes, numbers: list[int]) -> list[dict[str, Any]]:
        steps: list[dict[str, Any]] = []
        for number in numbers:
            operation = Operation._make(marshal.loads(operations[number]))
            try:
                steps.append({"states": list(step(marshal.loads(state), operation))})
            except Illegal as reason:
                steps.append({"states": [], "why": str(reason)})
            except Exception:
                # Only the first operation is sure to be possible in this state. Squall asks again if it needs another.
                if not steps:
                    raise
                break
        return steps

    for line in sys.stdin.buffer:
        question = decode(line.decode())[0]
        answer: dict[str, Any]
        if "state" in question:
            answer = {"steps": take_steps(marshal.dumps(question["state"]), question["operations"])}
        elif "keys" in question:
            answer = {"keys": [add_operation(call) for call in question["keys"]]}
        else:
            answer = {"states": [initial], "ignores": list(ignores), "failures": failures, "batches": True}
        answers.write(encode(answer).encode() + b"\n")
        answers.flush()
