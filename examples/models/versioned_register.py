"""The versioned register from MIT 6.5840, for Porcupine operations encoded as JSON.

squall check history.json --model-command 'python3 examples/models/versioned_register.py'
"""

from squall_model import Illegal, Operation, serve

GET = 0
State = tuple[str, int]


def step(state: State, operation: Operation) -> list[State]:
    value, version = state
    asked, result = operation.input, operation.output
    if asked["Op"] == GET:
        if operation.has_output and (result["Value"], result["Version"]) != (value, version):
            raise Illegal(f"a get must return {value!r} and version {version}")
        return [state]
    matches = asked["Version"] == version
    allowed = ["OK"] if matches else ["ErrVersion"] if version > 0 else ["ErrVersion", "ErrNoKey"]
    if operation.has_output and result["Err"] not in [*allowed, "ErrMaybe"]:
        raise Illegal(f"this put must return {allowed[0]}")
    return [(asked["Value"], version + 1) if matches else state]


def read_only(operation: Operation) -> bool:
    is_refused = operation.has_output and operation.output["Err"] in ("ErrVersion", "ErrNoKey")
    return operation.input["Op"] == GET or is_refused


serve(("", 0), step, key=lambda operation: operation.input["Key"], read_only=read_only, ignores=["process", "times"])
