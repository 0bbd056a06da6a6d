"""Translates histories of three Jepsen tests into transactions on registers, which `squall check` can judge.

    squall check history.edn --convert jsonl | python3 translate.py TEST > transactions.jsonl
    squall check transactions.jsonl --level LEVEL

    TEST         LEVEL
    sequential   sequential
    g2           serializable
    dirty-read   read-committed, or serializable to find fractured reads too

The output keeps only the order within each process, so do not check it at a level that uses real time.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from typing import Any

# ["r", key, value] or ["w", key, value]
Step = tuple[str, str, object]


@dataclass
class Operation:
    process: int
    function: str
    key: str | None
    argument: Any
    outcome: str = "info"
    result: Any = None


@dataclass
class Transaction:
    process: int
    outcome: str
    steps: list[Step]


def parse(lines: Iterable[str]) -> list[Operation]:
    """Pairs each invocation with its completion. An operation without one is indeterminate."""
    operations = []
    pending: dict[int, Operation] = {}
    for event in map(json.loads, lines):
        process = event["process"]
        if event["type"] == "invoke":
            pending[process] = Operation(process, event["f"], event["key"], event["value"])
            operations.append(pending[process])
        else:
            operation = pending.pop(process)
            operation.outcome, operation.result = event["type"], event["value"]
    return operations


def successful_reads(operations: list[Operation]) -> list[Operation]:
    return [operation for operation in operations if operation.function == "read" and operation.outcome == "ok"]


def sequential(operations: list[Operation]) -> Iterator[Transaction]:
    """`write 7` inserts 7_0, 7_1 and so on, one per transaction. `read 7` looks them up in reverse order."""
    results = [read.result[1] for read in successful_reads(operations)]
    subkey_count = max(map(len, results), default=0)
    observed = {subkey for result in results for subkey in result}
    for operation in operations:
        subkeys = [f"{operation.argument}_{index}" for index in range(subkey_count)]
        if operation.function == "write":
            # An unsuccessful write got at least as far as the last subkey that a read found.
            while operation.outcome != "ok" and subkeys and subkeys[-1] not in observed:
                subkeys.pop()
            for subkey in subkeys:
                yield Transaction(operation.process, "ok", [("w", subkey, subkey)])
        elif operation.outcome == "ok":
            for subkey, value in zip(reversed(subkeys), operation.result[1]):
                yield Transaction(operation.process, "ok", [("r", subkey, value)])


def g2(operations: list[Operation]) -> Iterator[Transaction]:
    """`insert [key [id nil]]` adds a row to table a, and `[key [nil id]]` to table b, if neither has the key."""
    for operation in operations:
        # Squall shortens [id nil] to id.
        ids = operation.argument if isinstance(operation.argument, list) else [operation.argument, None]
        rows = [f"{table}{operation.key}" for table in "ab"]
        reads: list[Step] = [("r", row, None) for row in rows]
        writes: list[Step] = [("w", row, row_id) for row, row_id in zip(rows, ids) if row_id is not None]
        yield Transaction(operation.process, operation.outcome, reads + writes)


def dirty_read(operations: list[Operation]) -> Iterator[Transaction]:
    """`write 7` sets every row to 7, and `read` returns all rows. A row starts at -1."""
    row_count = max((len(read.result) for read in successful_reads(operations)), default=0)
    for operation in operations:
        if operation.function == "write":
            writes: list[Step] = [("w", f"row{row}", operation.argument) for row in range(row_count)]
            yield Transaction(operation.process, operation.outcome, writes)
        elif operation.outcome == "ok":
            values = [None if value == -1 else value for value in operation.result]
            yield Transaction(operation.process, "ok", [("r", f"row{row}", value) for row, value in enumerate(values)])


TESTS = {
    "sequential": (sequential, {"read", "write"}),
    "g2": (g2, {"insert"}),
    "dirty-read": (dirty_read, {"read", "write"}),
}


def main() -> None:
    if len(sys.argv) != 2 or sys.argv[1] not in TESTS:
        sys.exit(__doc__)
    translate, functions = TESTS[sys.argv[1]]
    operations = parse(sys.stdin)
    unknown = {operation.function for operation in operations} - functions
    if unknown:
        sys.exit(f"the {sys.argv[1]} test has no operation {min(unknown)}")
    for transaction in translate(operations):
        request = [(kind, key, None if kind == "r" else value) for kind, key, value in transaction.steps]
        for event_type, steps in [("invoke", request), (transaction.outcome, transaction.steps)]:
            print(json.dumps({"process": transaction.process, "type": event_type, "f": "txn", "value": steps}))


if __name__ == "__main__":
    main()
