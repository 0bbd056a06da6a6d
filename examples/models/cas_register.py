"""A register model with read, write and cas, for Jepsen histories and server runs.

squall run --programs examples/servers/etcd.toml --model-command 'python3 examples/models/cas_register.py'
"""

from collections.abc import Iterator

from squall_model import Operation, serve


def step(state: object, operation: Operation) -> Iterator[object]:
    function, value = operation.input["f"], operation.input["value"]
    if function == "read":
        if not operation.has_output or operation.output["value"] == state:
            yield state
    elif function == "write":
        yield value
    elif function == "cas":
        expected, new = value
        has_failed = operation.has_output and "mismatch" in operation.output
        if has_failed != (state == expected):
            yield state if has_failed else new
    else:
        raise ValueError(f"unknown operation {function}")


serve(
    None,
    step,
    key=lambda operation: operation.input["key"],
    read_only=lambda operation: operation.input["f"] == "read",
    ignores=["process", "times"],
)
