"""Tests the search for a linearization in the test's own process, and the handover of its steps to the binary."""

import itertools
import random
from collections import Counter, deque

import pytest
import squall
from histories import recorded
from squall import _search
from squall._snapshots import copier, identity


class Register:
    """A register whose writes store any one of their values. It counts its steps."""

    def __init__(self):
        self.steps = Counter()

    def initial(self):
        return 0

    def step(self, state, operation):
        self.steps[state, id(operation)] += 1
        if operation.function == "write":
            yield from operation.value
        elif operation.returned(state):
            yield state


def random_history(draw):
    history, in_flight = squall.History(), []
    for index in range(6):
        key, values = draw.choice("xxy"), draw.sample(range(3), draw.randint(1, 2))
        operation = history.operation("write", key, values) if draw.random() < 0.5 else history.operation("read", key)
        in_flight.append(operation.__enter__())
        operation.result = draw.randrange(3)
        if draw.random() < 0.1:
            operation.fail()
        while in_flight and (index == 5 or draw.random() < 0.4):
            error = TimeoutError() if draw.random() < 0.2 else None
            in_flight.pop(draw.randrange(len(in_flight))).__exit__(None, error, None)
    return history


def is_linearization(order, operations):
    states = {0}
    for operation in order:
        states = {after for state in states for after in Register().step(state, operation)}
    is_in_time = all(late.outcome == "info" or late.end_ns >= early.start_ns for early, late in itertools.combinations(order, 2))
    counts = {"ok": [1], "fail": [0], "info": [0, 1]}
    return states and is_in_time and all(order.count(it) in counts[it.outcome] for it in operations)


def test_the_search_agrees_with_the_binary(monkeypatch):
    verdicts = Counter()
    for seed in range(100):
        history = random_history(random.Random(seed))
        result = squall.judge(history, Register(), report=False)
        with monkeypatch.context() as patch:
            patch.setattr(_search, "find_orders", lambda *_: None)
            expected = squall.judge(history, Register(), report=False)
        assert (str(result), result.longest_orders.keys()) == (str(expected), expected.longest_orders.keys()), seed
        for key, order in result.longest_orders.items():
            assert not order.is_complete or is_linearization(order.operations, [it for it in history.operations if it.key == key]), seed
        verdicts[result.verdict] += 1
    assert min(verdicts["valid"], verdicts["invalid"]) > 20


def test_a_valid_history_needs_no_binary(monkeypatch):
    monkeypatch.setenv("SQUALL_BINARY", "no-such-squall")
    history = squall.History()
    with pytest.raises(TimeoutError), history.operation("write", "x", [-1]):
        raise TimeoutError
    for value in range(1, 200):
        # The write has to be placed first, although it returns last.
        with history.operation("write", "x", [0, value]):
            for read in [history.operation("read", "x").__enter__() for _ in range(20)]:
                read.result = value
                read.__exit__(None, None, None)
    with history.operation("read", "x") as read:
        read.result = -1
    assert len(squall.check(history, Register()).longest_orders["x"].operations) == len(history)


def test_the_binary_does_not_ask_for_known_steps(monkeypatch):
    questions, answer = [], squall._own_model.OwnModel.answer
    monkeypatch.setattr(squall._own_model.OwnModel, "answer", lambda own, it: questions.append(it) or answer(own, it))
    model, history = Register(), recorded(("write", "x", [1]), ("write", "x", [2]), ("read", "x", None, 1))
    assert squall.judge(history, model, report=False).verdict == "invalid"
    assert list(model.steps.values()) == [1, 1, 1] and not any("input" in it or "input" in it.get("describe", ()) for it in questions)
    assert len(set(map(str, questions))) == len(questions)


def test_a_read_only_operation_must_keep_the_state():
    class Wrong(Register):
        def is_read_only(self, operation):
            return True

    with pytest.raises(squall.SquallError, match="read-only"):
        squall.judge(recorded(("write", "x", [1]), ("read", "x", None, 1)), Wrong())


def test_states_are_kept_apart_and_copied():
    parts = [1, True, 1.0, "1", b"1", None, (1,), (True,), (int, 1), (None, tuple, 1)]
    states = [kind([part]) for part in parts for kind in (list, tuple, deque, set, frozenset, dict.fromkeys)]
    states += [*parts[:6], *({0: part} for part in parts), {1: 0, 2: 0}, {2: 0, 1: 0}, [[1]], {0: [1]}, deque([[1]]), ([1],)]
    assert len({identity(it) for it in states}) == len(states)
    for state in states:
        assert identity(copier(state)(state)) == identity(state)
    for state in states[-4:]:
        copier(state)(state)[0].append(2)
        assert state[0] == [1]
