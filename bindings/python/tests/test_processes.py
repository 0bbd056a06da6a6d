"""Tests histories that are forked, pickled and merged."""

import multiprocessing
import os
import pickle
import resource
import signal
import tempfile
import threading
from concurrent.futures import ProcessPoolExecutor

import pytest
import squall
from histories import recorded

FORK = multiprocessing.get_context("fork")


def add(history, total):
    with history.operation("add", "visits", 1) as operation:
        operation.result = total


def run_forked(target, *arguments):
    child = FORK.Process(target=target, args=arguments)
    child.start()
    child.join()
    return child.exitcode


@pytest.mark.parametrize("method", ["fork", "spawn", "forkserver"])
def test_the_operations_of_children_and_pools_reach_the_parent(method):
    context, history = multiprocessing.get_context(method), recorded(("read", "visits", None, 0))
    child = context.Process(target=add, args=(history, 1))
    child.start()
    child.join()
    with ProcessPoolExecutor(1, context) as pool:
        pool.submit(add, history, 2).result()
        squall.check(history, "counter")
        pool.submit(add, history, 2).result()
    assert [it.process for it in history.operations] == [0, 1, 2, 2]
    assert squall.judge(history, "counter").verdict == "invalid"


def test_concurrent_processes_lose_nothing():
    history, counter = squall.History(), FORK.Value("i")

    def client():
        for _ in range(200):
            with history.operation("add", "visits", 1) as operation, counter.get_lock():
                counter.value += 1
                operation.result = counter.value

    children = [FORK.Process(target=client) for _ in range(3)]
    for child in children:
        child.start()
    client()
    squall.check(history, "counter")
    for child in children:
        child.join()
    assert len(history) == 800 and squall.check(history, "counter")


def test_late_changes_and_crashes_are_recorded():
    def client():
        with history.operation("write", "x", 1) as write:
            pass
        write.fail()
        with history.operation("write", "x", 2):
            os._exit(1)

    history = squall.History()
    run_forked(client)
    assert [it.outcome for it in history.operations] == ["fail", "info"]


@pytest.mark.parametrize("value", [lambda: 0, object()])
def test_a_value_that_cannot_be_transferred_is_an_error_only_in_other_processes(value):
    history = squall.History()
    run_forked(len, history)
    add(history, value)
    assert len(history) == 1
    run_forked(add, history, value)
    for _ in range(2):
        with pytest.raises(squall.SquallError, match="between processes"):
            squall.judge(history, "counter")


def test_a_failed_write_in_a_child_is_an_error_in_the_parent():
    def client():
        with history.operation("read", "x"):
            resource.setrlimit(resource.RLIMIT_FSIZE, (0, 0))

    history = squall.History()
    run_forked(client)
    with pytest.raises(squall.SquallError, match="may be missing"):
        squall.judge(history, "register")


def test_the_journal_lives_as_long_as_any_copy(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    original = recorded(("add", "visits", 1, 1))
    first, second = (pickle.loads(data) for data in [pickle.dumps(original)] * 2)
    del original
    add(first, 2)
    stored = pickle.dumps(second)
    del first, second
    assert not list(tmp_path.iterdir())
    restored = pickle.loads(stored)
    with pytest.warns(squall.SquallWarning, match="cannot reach the original"):
        add(restored, 3)
    assert [it.result for it in pickle.loads(pickle.dumps(restored)).operations] == [1, 2, 3]
    next(tmp_path.iterdir()).unlink()
    with pytest.raises(squall.SquallError, match="may be missing"):
        len(restored)


def add_and_die(history):
    add(history, 1)
    signal.raise_signal(signal.SIGKILL)


def test_a_killed_child_leaves_its_operations_and_no_file(tmp_path, monkeypatch):
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    history = squall.History()
    child = multiprocessing.get_context("spawn").Process(target=add_and_die, args=(history,))
    child.start()
    child.join()
    assert len(history) == 1
    del history
    assert not list(tmp_path.iterdir())


def test_children_that_test_separate_systems_are_not_invalid():
    def client(total, expected):
        add(history, total)
        assert squall.judge(history, "counter").verdict == expected

    history = recorded(("add", "visits", 1, 1))
    for total, expected in [(2, "valid"), (2, "unknown"), (7, "invalid")]:
        assert run_forked(client, total, expected) == 0


def test_pickling_a_value_does_not_block_other_threads():
    class WaitsForAnotherThread(int):
        def __reduce__(self):
            thread = threading.Thread(target=add, args=(history, 1))
            thread.start()
            thread.join(10)
            blocked.append(thread.is_alive())
            return int, (2,)

    history, blocked = squall.History(), []
    run_forked(len, history)
    add(history, WaitsForAnotherThread())
    assert blocked == [False]


def test_merging_keeps_real_time_order_and_adds_nothing_twice():
    with ProcessPoolExecutor(1, FORK) as pool:
        parts = list(pool.map(recorded, [("write", "x", 1), ("write", "x", 2), ("read", "x", None, 1)]))
    parts[0].annotate("before the merged history began")
    history = squall.History()
    history.merge(*reversed(parts), *parts, history)
    assert [str(it) for it in history.operations] == ["write x 1", "write x 2", "read x -> 1"]
    assert pickle.loads(pickle.dumps(squall.judge(history, "register"))).verdict == "invalid"


def test_a_history_from_another_machine_can_only_be_checked(monkeypatch):
    stored = pickle.dumps(recorded(("read", "visits", None, 0)))
    monkeypatch.setattr("squall._clock._source", lambda _: "another machine")
    history = pickle.loads(stored)
    squall.check(history, "counter")
    with pytest.raises(squall.SquallError, match="clock"):
        add(history, 2)
    with pytest.raises(squall.SquallError, match="different clocks"):
        squall.History().merge(history)


def test_a_list_is_not_a_history():
    with pytest.raises(TypeError, match="squall.History"):
        squall.check(recorded(("write", "x", 1)).operations, "register")
