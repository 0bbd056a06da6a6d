"""Builds and checks small histories for the tests."""

import contextlib

import squall


def recorded(*operations):
    """Builds a sequential history from tuples of function, key, value and an optional result or exception."""
    history = squall.History()
    for function, key, value, *result in operations:
        error = result[0] if result and isinstance(result[0], Exception) else None
        with contextlib.suppress(type(error)), history.operation(function, key, value) as operation:
            if error:
                raise error
            if result:
                operation.result = result[0]
    return history


def verdict(model, *operations, **options):
    return squall.judge(recorded(*operations), model, **options).verdict
