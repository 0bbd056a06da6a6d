"""Tests operations that raise exceptions."""

import queue

import pytest
import squall
from histories import recorded

pytestmark = pytest.mark.filterwarnings("error::squall.SquallWarning")


@pytest.mark.parametrize(
    ("model", "update", "observer", "error"),
    [
        ("register", "write", "read", KeyError("x")),
        ("kv", "write", "read", FileNotFoundError()),
        ("append", "append", "read", KeyError("x")),
        ("set", "add", "read", KeyError("x")),
        ("counter", "add", "read", KeyError("x")),
        ("queue", "enqueue", "dequeue", queue.Empty()),
        ("stack", "push", "pop", IndexError()),
    ],
)
def test_an_exception_that_suggests_absence_fails_only_if_it_hides_a_violation(model, update, observer, error):
    operations = (update, "x", 1), (observer, "x", None, error)
    with pytest.raises(squall.Undecided, match=f"unknown.*{type(error).__name__}"):
        squall.check(recorded(*operations), model, allow_vacuous=True)
    squall.check(recorded(*operations), model, allow_vacuous=True, indeterminate=[Exception])
    squall.check(recorded(*reversed(operations)), model, allow_vacuous=True)


def test_harmless_exceptions_are_only_listed():
    history = recorded(
        ("read", "x", None, KeyError()), ("write", "x", 1, ValueError()), ("read", "x", None, 1), ("read", "x", None, BrokenPipeError())
    )
    result = squall.check(history, "register", initial=0)
    assert [it.error for it in result.exceptions] == ["KeyError()", "ValueError()", "BrokenPipeError()"]
    assert "read x raised BrokenPipeError()" in str(result)


class Anything:
    def initial(self):
        return None

    def step(self, state, operation):
        yield state


@pytest.mark.parametrize(("model", "error"), [("register", RuntimeError("500")), (Anything(), KeyError())])
def test_an_exception_of_unknown_meaning_causes_a_warning(model, error):
    history = recorded(("write", "x", 1), ("read", "x", None, 1), ("read", "x", None, error))
    with pytest.warns(squall.SquallWarning, match=type(error).__name__):
        squall.check(history, model)
