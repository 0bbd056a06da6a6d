"""Tests the public API the way a user's test would call it. `.ci/long bindings` runs this against the wheel."""

import asyncio
import base64
import itertools
import json
import random
import re
import threading
import zlib

import pytest
import squall
from histories import recorded, verdict


def packed(report):
    data = json.loads(re.search(r'id="data">(.*?)</script>', report.read_text(encoding="utf-8"))[1])
    return json.loads(zlib.decompress(base64.b64decode(data["packed"])))


class Queue:
    """A queue that changes its state in place."""

    def initial(self):
        return []

    def step(self, queue, operation):
        if operation.function == "enqueue":
            queue.append(operation.value)
        elif not operation.returned(first := queue.pop(0) if queue else None):
            raise squall.Illegal(f"the first element is {first}")
        yield queue


def test_a_failure_has_the_explanation_and_a_report():
    history = recorded(("write", "x", 1), ("write", "x", 2), ("read", "x", None, 1), ("read", "y", None, None))
    with pytest.raises(AssertionError) as failure:
        squall.check(history, "register")
    result = failure.value.result
    assert "read x -> 1" in str(failure.value) and f"report: {result.report}" in str(failure.value)
    assert result.report.name.startswith("squall-test_a_failure") and len(packed(result.report)["violations"]) == 1
    first, second, stale, other = history.operations
    assert stale in result.violations[0].operations
    assert result.longest_orders == {
        "x": squall.LegalOrder([first, second], is_complete=False, is_longest=True),
        "y": squall.LegalOrder([other], is_complete=True, is_longest=True),
    }


@pytest.mark.parametrize(("is_refused", "expected"), [(False, "valid"), (True, "invalid")])
def test_an_exception_means_indeterminate(is_refused, expected):
    history = squall.History()
    with pytest.raises(TimeoutError), history.operation("write", "x", 1) as write:
        if is_refused:
            write.fail()
        raise TimeoutError
    for seen in (None, 1):
        with history.operation("read", "x") as read:
            read.result = seen
    assert squall.judge(history, "register").verdict == expected


@pytest.mark.parametrize(
    ("written", "read"),
    [("1", 1), ("2.1", "2.10"), ("none", None), (True, 1), ([1, 2], [2, 1]), (None, ""), (None, []), (None, 0)],
)
def test_different_values_stay_different(written, read):
    assert verdict("register", ("write", "x", written), ("read", "x", None, written)) == "valid"
    assert verdict("register", ("write", "x", written), ("read", "x", None, read)) == "invalid"


def test_nothing_is_guessed():
    assert verdict("register", ("read", "x", None, 0)) == "invalid"
    assert verdict("register", ("read", "x", None, 0), ("read", 7, None, 3), initial=0, initial_by_key={7: 3}) == "valid"
    assert verdict("register", ("write", 1, "a"), ("read", "1", None, None), ("read", 1, None, "a")) == "valid"
    assert verdict("register", ("write", "x", "a"), ("read", "x", None, "timeout")) == "invalid"
    assert verdict("queue", ("enqueue", None, [1, 2]), ("dequeue", None, None, (1, 2))) == "valid"
    assert verdict("priority-queue", ("push", None, 2), ("push", None, 1), ("peek", None, None, 2)) == "invalid"
    assert verdict("set", ("add", None, 1, True), ("add", None, 1, False), ("remove", None, 1, True)) == "valid"
    assert verdict("set", ("add", None, 1, True), ("add", None, 1, True), ("remove", None, 1, True)) == "invalid"
    assert verdict("counter", ("add", None, 1, 1), ("add", None, 1, 2)) == "valid"
    assert verdict("counter", ("add", None, 1, 1), ("add", None, 1, 1)) == "invalid"
    assert verdict("counter", ("add", None, 5, 0), ("add", None, 5, 5)) == "invalid"


def test_the_other_models_and_levels():
    assert verdict("cas-register", ("write", "x", 1), ("cas", "x", (1, 2), False)) == "invalid"
    assert verdict("cas-register", ("write", "x", 1), ("cas", "x", (1, 2), True), ("read", "x", None, 2)) == "valid"
    assert verdict("kv", ("append", "x", b"\xff"), ("append", "x", b"b"), ("read", "x", None, b"\xffb")) == "valid"
    for read, expected in [(["a", "b"], "valid"), (["ab"], "invalid"), ("ab", "valid")]:
        assert verdict("append", ("append", "x", "a"), ("append", "x", "b"), ("read", "x", None, read)) == expected
    unread = ("read", "x", None, ""), ("write", "x", 1, True)
    assert verdict("register", *unread, initial="") == "vacuous"
    assert verdict("register", *unread, ("read", "x", None, 1), initial="") == "valid"
    for drained, expected in [([1, 2], "valid"), ([2], "invalid")]:
        assert verdict("queue", ("enqueue", None, 1), ("enqueue", None, 2), ("drain", None, None, drained)) == expected
    assert verdict("set", ("add", None, 10), ("add", None, 9), ("read", None, None, {9, 10})) == "valid"
    assert verdict("mutex", ("acquire", "m", None), ("acquire", "m", None)) == "invalid"
    write, stale = [["append", "x", 1]], [["r", "x", []]]
    transactions = ("txn", None, write, write), ("txn", None, [["r", "x", None]], stale)
    seen = ("txn", None, [["r", "x", None]], [["r", "x", [1]]])
    assert verdict("list-append", *transactions, seen) == "invalid"
    assert verdict("list-append", *transactions, seen, level="serializable") == "valid"


@pytest.mark.parametrize(
    ("model", "operations", "expected"),
    [
        ("register", [("read", "x", None)], "without a result"),
        ("cas-register", [("cas", "x", (1, 2), 1)], "true if it has swapped"),
        ("regster", [], "register"),
        ("register", [("load", "x", None, 1)], "does not support"),
        ("register", [("write", "x", object())], "write a custom model"),
        ("register", [("write", "x", "a"), ("read", "x", None, b"a")], "both as str and as bytes"),
        ("queue", [("enqueue", None, 1, False)], "does not check the result"),
        ("kv", [("write", "x", 1, 7)], "does not check the result"),
        ("mutex", [("acquire", None, "a")], "fenced-mutex"),
        (Queue(), [("enqueue", "q", 1), ("dequeue", None, None, 1)], "give a key to all"),
        (Queue(), [("dequeue", None, None)], "set `result`"),
    ],
)
def test_a_mistake_is_an_error_and_no_verdict(model, operations, expected):
    with pytest.raises(squall.SquallError, match=expected):
        verdict(model, *operations)


def test_a_model_that_cannot_be_trusted_is_refused():
    class Returning(Queue):
        def step(self, queue, operation):
            return [*queue, operation.value]

    class Opaque(Queue):
        def initial(self):
            return Queue()

    for model, expected in [(Returning(), "must `yield`"), (Opaque(), "identity"), (Queue, "an object with")]:
        with pytest.raises(TypeError, match=expected):
            verdict(model, ("enqueue", None, 1))


def test_an_undecided_history_fails():
    with pytest.raises(squall.Undecided, match="vacuous"):
        squall.check(recorded(("write", "x", 1)), "register")
    history = squall.History()
    enqueues = [history.operation("enqueue", None, element).__enter__() for element in range(30)]
    for operation in enqueues:
        operation.__exit__(None, None, None)
    with history.operation("dequeue") as dequeue:
        dequeue.result = "never enqueued"
    for limit, reason in [({"timeout": 0.05}, "timeout of 0.05 s"), ({"memory_bytes": 100_000}, "100000 bytes")]:
        with pytest.raises(squall.Undecided, match=f"unknown.*{reason}"):
            squall.check(history, Queue(), **limit)


def test_a_missing_command_is_explained(monkeypatch):
    monkeypatch.setenv("SQUALL_BINARY", "no-such-squall")
    with pytest.raises(squall.SquallError, match="install Squall's wheel"):
        verdict("register")


def longest_by_brute_force(operations):
    """Returns the length of the longest legal order of completed operations on a queue."""
    for length in range(len(operations), -1, -1):
        for order in itertools.permutations(operations, length):
            if is_legal(order, operations):
                return length
    raise AssertionError("the empty order is legal")


def is_legal(order, operations):
    queue = []
    for position, operation in enumerate(order):
        if any(other.end_ns < operation.start_ns and other not in order[:position] for other in operations):
            return False
        if operation.function == "enqueue":
            queue.append(operation.value)
        elif operation.result != (queue.pop(0) if queue else None):
            return False
    return True


def test_verdicts_and_longest_orders_agree_with_brute_force():
    verdicts = set()
    for seed in range(40):
        draw, history, in_flight = random.Random(seed), squall.History(), []
        for element in range(5):
            is_enqueue = draw.random() < 0.6
            operation = history.operation("enqueue", None, element) if is_enqueue else history.operation("dequeue")
            in_flight.append(operation.__enter__())
            if not is_enqueue:
                operation.result = draw.choice([None, 0, 1, 2])
            while in_flight and (element == 4 or draw.random() < 0.4):
                in_flight.pop(draw.randrange(len(in_flight))).__exit__(None, None, None)
        longest = longest_by_brute_force(history.operations)
        for model in (Queue(), "queue"):
            result = squall.judge(history, model)
            order = result.longest_orders[None]
            assert (result.verdict != "invalid", order.is_complete, len(order.operations)) == (longest == 5, longest == 5, longest), seed
            assert order.is_longest and is_legal(order.operations, history.operations), seed
            verdicts.add(result.verdict)
    assert verdicts >= {"valid", "invalid"}


def test_a_model_says_why_and_may_be_nondeterministic():
    class Lossy(Queue):
        def step(self, queue, operation):
            if operation.function == "enqueue":
                yield queue
            yield from super().step(queue, operation)

    operations = ("enqueue", None, "a"), ("enqueue", None, "b"), ("dequeue", None, None, "b")
    assert "the first element is a" in " ".join(str(squall.judge(recorded(*operations), Queue())).split())
    assert verdict(Lossy(), *operations) == "valid"
    assert verdict(Lossy(), *operations, ("dequeue", None, None, "a")) == "invalid"


def test_values_are_copied_when_they_are_recorded():
    history, elements = squall.History(), []
    for element in (1, 2):
        with history.operation("append", "x", element):
            elements.append(element)
        with history.operation("read", "x") as read:
            read.result = elements
    assert squall.check(history, "append").report is None


def test_threads_and_tasks_are_processes():
    history, store = squall.History(), {}

    async def client(value, delay):
        async with history.operation("write", "x", value):
            await asyncio.sleep(delay)
            store["x"] = value
        with history.operation("read", "x") as read:
            read.result = store["x"]

    async def main():
        tasks = [asyncio.ensure_future(client(value, delay)) for value, delay in enumerate([0, 0, 1000])]
        await asyncio.gather(*tasks[:2])
        tasks[2].cancel()
        await asyncio.wait(tasks)

    thread = threading.Thread(target=asyncio.run, args=(main(),))
    thread.start()
    thread.join()
    with history.operation("write", "x", "in flight"):
        squall.check(history, "register")
        outcomes = [(it.process, it.outcome) for it in history.operations if it.function == "write"]
    assert outcomes == [(0, "ok"), (1, "ok"), (2, "info"), (3, "info")]


def test_annotations_reach_the_report_as_text(tmp_path):
    markup, history = "</script><img src=x>", squall.History()
    with history.annotation(markup, tag=markup, details=markup, color="red"), history.operation("dequeue") as dequeue:
        dequeue.result = None
        history.annotate("leader elected")
    report = squall.check(history, Queue(), report=tmp_path / "report.html").report
    lasting, point = packed(report)["notes"]["annotations"]
    assert (lasting["text"], lasting["background_color"], point["tag"]) == (markup, "red", "test")
    assert lasting["start"] <= point["start"] == point["end"] <= lasting["end"]
    assert "<img" not in report.read_text(encoding="utf-8")


@pytest.mark.parametrize(("small", "large"), [(2**200, 2**200 + 1), (-1e300, 0.5), (1e20, float("inf"))])
def test_any_number_is_a_priority(small, large):
    pushes = [("push", None, large), ("push", None, small)]
    assert verdict("priority-queue", *pushes, ("pop", None, None, small)) == "valid"
    assert verdict("priority-queue", *pushes, ("pop", None, None, large)) == "invalid"


def test_a_report_replaces_only_a_report(tmp_path):
    history, path = recorded(("write", "x", 1), ("read", "x", None, 1)), tmp_path / "report.html"
    for _ in range(2):
        squall.check(history, "register", report=path)
    path.write_text("<!doctype html><title>Mine</title>")
    with pytest.raises(squall.SquallError, match="is not a report that Squall wrote"):
        squall.check(history, "register", report=path)
    assert "Mine" in path.read_text()
