"""Tests how values are copied and compared."""

import array
import collections
import dataclasses
import decimal
import math
import pathlib
import threading
import types
import uuid

import pytest
import squall
from histories import recorded, verdict

pytestmark = pytest.mark.filterwarnings("error::squall.SquallWarning")


@dataclasses.dataclass
class Row:
    items: object
    owner: object = None


@dataclasses.dataclass(frozen=True)
class Frozen:
    items: object


class Handle:
    def __init__(self, items):
        self.name, self.items = "handle", items


class Slotted:
    __slots__ = ("items", "name")
    __init__ = Handle.__init__


class Accepts:
    """A model that accepts the results that satisfy a predicate."""

    def __init__(self, predicate):
        self.predicate = predicate

    def initial(self):
        return None

    def step(self, state, operation):
        if self.predicate(operation.result):
            yield state


@pytest.mark.parametrize(
    "wrap", [Row, Frozen, dict.keys, dict.items, types.MappingProxyType, collections.ChainMap, lambda it: [types.SimpleNamespace(row=it)]]
)
def test_objects_are_copied(wrap):
    items = {"a": 1}
    history = recorded(("get", None, None, wrap(items)))
    items.clear()
    squall.check(history, Accepts(lambda it: it == wrap({"a": 1})))


def test_a_copy_keeps_the_identity_of_handles_and_constants():
    lock, constant, numbers = threading.Lock(), Frozen(1), array.array("i", [1])
    history = recorded(("get", None, None, (Row(numbers, lock), constant)))
    numbers.pop()
    squall.check(history, Accepts(lambda it: it[0].items and it[0].owner is lock and it[1] is constant))


def test_filling_a_cache_is_not_a_change():
    path = pathlib.Path("a")
    history = recorded(("get", None, None, {path}))
    name = str(path)
    squall.check(history, Accepts(lambda it: str(min(it)) == name))


@pytest.mark.parametrize("kind", [Handle, Slotted])
@pytest.mark.parametrize(("wrap", "unwrap"), [(Row, lambda it: it.items), (Frozen, lambda it: it.items), (lambda it: {it}, min)])
def test_a_changed_handle_is_never_invalid_and_never_passes_silently(kind, wrap, unwrap):
    handle = kind([1])
    history = recorded(("get", None, None, wrap(handle)))
    reader = Accepts(lambda it: unwrap(it).items == [1])
    squall.check(history, reader)
    handle.items[0] = 2
    with pytest.warns(squall.SquallWarning, match="items changed after <get"):
        squall.check(history, Accepts(lambda it: unwrap(it) is handle))
    with pytest.raises(squall.Undecided, match="items changed after <get"):
        squall.check(history, reader)


def test_a_dataclass_keeps_its_identity_until_it_changes():
    row = Row(1)
    history = recorded(("get", None, None, row))
    squall.check(history, Accepts(lambda it: it is row))
    row.items = 2
    assert history.operations[0].result is row
    assert squall.judge(history, Accepts(lambda it: it is row)).verdict == "unknown"
    verdicts = [squall.judge(history, Accepts(Row(items).__eq__)).verdict for items in (1, 2, 3)]
    assert verdicts == ["valid", "unknown", "invalid"]


def test_the_result_of_a_delete_is_rejected():
    with pytest.raises(squall.SquallError, match="omit it"):
        verdict("kv", ("delete", "x", None, False))


@pytest.mark.parametrize("value", [2**64, 1e300, -(2**63) - 1, uuid.UUID(int=1), decimal.Decimal("1.5"), math.inf, math.nan])
def test_values_beyond_json_are_compared(value):
    assert verdict("unique-ids", ("generate", None, None, value), ("generate", None, None, str(value))) == "valid"
    assert verdict("unique-ids", ("generate", None, None, value), ("generate", None, None, value)) == "invalid"
    with pytest.raises(squall.SquallError, match="needs 64-bit integers"):
        verdict("counter", ("add", None, value))
