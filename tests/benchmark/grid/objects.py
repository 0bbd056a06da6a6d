"""Correct sequential objects for the grid. Each also knows how to spoil a history so that no order can explain it."""

from __future__ import annotations

import bisect
import itertools
import random
from dataclasses import dataclass
from typing import Any

# The share of operations that only read.
READS = 0.4
# The number of different values that an object with repeated values stores.
REPEATED_VALUES = 5
# The value of the first write, which is never written again.
FIRST_VALUE = 1_000_000_000
# The operations on one list, after which the clients move on to the next, as Jepsen's do.
OPERATIONS_PER_LIST = 200
REGISTERS = 8
ACCOUNTS = 5


@dataclass
class Call:
    """A request and its response."""

    function: str
    argument: Any
    result: Any
    key: str | None = None
    is_read: bool = False
    is_refused: bool = False


def read(result: Any, key: str | None = None, function: str = "read") -> Call:
    return Call(function, None, result, key, is_read=True)


def update(function: str, argument: Any, key: str | None = None) -> Call:
    return Call(function, argument, argument, key)


class Object:
    """An object that draws its own requests. The first two always complete."""

    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        self.rng, self.is_unique, self.number = rng, is_unique, 0
        self.serials = itertools.count()

    def next(self, is_lost: bool) -> Call:
        """Draws a request and answers it. A lost request changes nothing."""
        self.number += 1
        return self.answer(is_lost)

    def answer(self, is_lost: bool) -> Call:
        raise NotImplementedError

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        """Changes the results of completed calls. `before` maps the index of a call to a read that precedes it."""
        raise NotImplementedError

    def is_reading(self) -> bool:
        return self.number > 2 and self.rng.random() < READS

    def value(self) -> int:
        if self.number == 1:
            return FIRST_VALUE
        if self.is_unique:
            return self.rng.randrange(1, 1000) * 1_000_000 + next(self.serials)
        return self.rng.randrange(1, REPEATED_VALUES + 1)


class Register(Object):
    held: int | None = None
    swaps = 0.0

    def answer(self, is_lost: bool) -> Call:
        if self.is_reading():
            return read(self.held)
        value = self.value()
        call = update("write", value)
        if self.number > 2 and self.rng.random() < self.swaps:
            expected = self.held if self.is_unique else self.value()
            call = Call("cas", [expected, value], [expected, value], is_refused=expected != self.held)
        if not is_lost and not call.is_refused:
            self.held = value
        return call

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(call for call in calls if call.is_read).result = FIRST_VALUE


class CasRegister(Register):
    swaps = 0.5


class Lists(Object):
    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        super().__init__(rng, is_unique)
        self.lists: dict[str, list[int]] = {}

    def answer(self, is_lost: bool) -> Call:
        key = f"k{self.number // OPERATIONS_PER_LIST}"
        held = self.lists.setdefault(key, [])
        if self.is_reading():
            return read(list(held), key)
        call = update("append", self.value(), key)
        if not is_lost:
            held.append(call.argument)
        return call

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(call for call in calls if call.is_read and len(call.result) > OPERATIONS_PER_LIST // 3).result = []


class VersionedRegister(Object):
    held: tuple[int | None, int] = (None, 0)

    def answer(self, is_lost: bool) -> Call:
        if self.is_reading():
            return read(list(self.held), function="get")
        value, version = self.value(), self.held[1]
        if not is_lost:
            self.held = (value, version + 1)
        return update("put", [value, version])

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(call for call in calls if call.is_read).result = [FIRST_VALUE, 1]


class Registers(Object):
    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        super().__init__(rng, is_unique)
        self.held: dict[int, int] = {}

    def answer(self, is_lost: bool) -> Call:
        keys = [0] if self.number <= 2 else self.rng.sample(range(REGISTERS), self.rng.randint(1, 3))
        asked: list[list[Any]] = [["r", key, None] if self.is_reading() else ["w", key, self.value()] for key in keys]
        answered = [[kind, key, self.held.get(key) if kind == "r" else value] for kind, key, value in asked]
        if not is_lost:
            self.held.update({key: value for kind, key, value in asked if kind == "w"})
        return Call("txn", asked, answered, is_read=all(step[0] == "r" for step in asked))

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(step for call in calls for step in call.result if step[:2] == ["r", 0])[2] = FIRST_VALUE


class Counter(Object):
    total = 0

    def amount(self) -> int:
        return self.rng.randint(1, 1000 if self.is_unique else REPEATED_VALUES)

    def answer(self, is_lost: bool) -> Call:
        if self.is_reading():
            return read(self.total)
        call = update("add", self.amount())
        self.total += 0 if is_lost else call.argument
        return call

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        index = next(index for index in before if calls[index].is_read)
        calls[index].result = before[index].result - 1


class UpDownCounter(Counter):
    def amount(self) -> int:
        return self.rng.choice([-1, 1])

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        # Further than the lost requests can explain.
        index = next(index for index in before if calls[index].is_read)
        calls[index].result = before[index].result - 100 - self.number // 20


class Queue(Object):
    functions = ("enqueue", "dequeue")
    end = 0

    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        super().__init__(rng, is_unique)
        self.held: list[int] = []

    def insert(self, value: int) -> None:
        self.held.append(value)

    def answer(self, is_lost: bool) -> Call:
        if self.number == 1 or (self.number > 2 and self.rng.random() < 0.55):
            call = update(self.functions[0], self.value())
            if not is_lost:
                self.insert(call.argument)
            return call
        return Call(self.functions[1], None, self.held.pop(self.end) if self.held and not is_lost else None)

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        removals = [call for call in calls if call.argument is None and call.result is not None]
        if self.is_unique:
            removals[0].result, removals[-1].result = removals[-1].result, removals[0].result
        else:
            removals[0].result = FIRST_VALUE


class Stack(Queue):
    functions = ("push", "pop")
    end = -1


class PriorityQueue(Queue):
    def insert(self, value: int) -> None:
        bisect.insort(self.held, value)


class Bag(Queue):
    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(call for call in calls if call.argument is None).result = FIRST_VALUE


class Set(Object):
    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        super().__init__(rng, is_unique)
        self.held: set[int] = set()
        self.added: list[int] = []

    def answer(self, is_lost: bool) -> Call:
        if self.number == 2:
            function, element = "remove", self.added.pop()
        elif not self.added or self.rng.random() < 1 / 3:
            function, element = "add", self.value()
            self.added.append(element)
        else:
            function, element = "contains" if self.is_reading() else "remove", self.rng.choice(self.added[-100:])
        is_held = element in self.held
        if not is_lost and function != "contains":
            (self.held.add if function == "add" else self.held.discard)(element)
        return Call(function, element, is_held != (function == "add"), is_read=function == "contains")

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        lookup = next(call for call in calls if call.is_read)
        lookup.argument, lookup.result = FIRST_VALUE, True


class Mutex(Object):
    is_held = False

    def answer(self, is_lost: bool) -> Call:
        call = update("release" if self.is_held else "acquire", None)
        self.is_held ^= not is_lost
        return call

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        # More than the lost requests can replace.
        for call in calls:
            call.is_refused = call.function == "release"


class Ids(Object):
    def answer(self, is_lost: bool) -> Call:
        return Call("generate", None, self.value())

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        calls[0].result = FIRST_VALUE


class Bank(Object):
    def __init__(self, rng: random.Random, is_unique: bool) -> None:
        super().__init__(rng, is_unique)
        self.balances = [100] * ACCOUNTS

    def answer(self, is_lost: bool) -> Call:
        if self.is_reading():
            return read(list(self.balances))
        (source, target), amount = self.rng.sample(range(ACCOUNTS), 2), self.rng.randint(1, REPEATED_VALUES)
        call = update("transfer", {"from": source, "to": target, "amount": amount})
        call.is_refused = amount > self.balances[source]
        if not is_lost and not call.is_refused:
            self.balances[source] -= amount
            self.balances[target] += amount
        return call

    def spoil(self, calls: list[Call], before: dict[int, Call]) -> None:
        next(call for call in calls if call.is_read).result[0] += 1
