"""A model of expiring leases, for a CSV file with the columns op, key, owner, ttl, result, start and end.

squall check leases.csv --model-command 'python3 examples/models/lease.py'
"""

from collections.abc import Iterator
from typing import Any

from squall_model import Illegal, Operation, serve


def step(lease: Any, operation: Operation) -> Iterator[object]:
    """A claim is granted at some time between its start and its end, and lasts for its ttl. Any claim may be rejected."""
    owner, start = operation.input["owner"], operation.details["start"]
    if not operation.has_output or operation.output["result"]:
        end = operation.details["end"] if operation.has_output else float("inf")
        if lease and lease["owner"] != owner and end < lease["earliest_expiry"]:
            raise Illegal(f"{lease['owner']} holds the lease until {lease['earliest_expiry']} at least")
        yield {"owner": owner, "earliest_expiry": start + operation.input["ttl"]}
    else:
        yield lease


serve(None, step, key=lambda operation: operation.input["key"], ignores=["process"])
