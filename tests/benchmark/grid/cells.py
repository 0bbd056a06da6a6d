"""The cells of the grid, and the history of each."""

from __future__ import annotations

import heapq
import itertools
import json
import random
from collections.abc import Iterator
from dataclasses import dataclass

import objects

BOTH = (True, False)
# The name of each row, with its model, its object, and whether its values are unique.
ROWS: dict[str, tuple[str, type[objects.Object], tuple[bool, ...]]] = {
    "register": ("register", objects.Register, BOTH),
    "cas-register": ("cas-register", objects.CasRegister, BOTH),
    "append": ("append", objects.Lists, BOTH),
    "versioned-register": ("versioned-register", objects.VersionedRegister, BOTH),
    "multi-register": ("multi-register", objects.Registers, BOTH),
    "rw-register": ("rw-register", objects.Registers, (True,)),
    "counter": ("counter", objects.Counter, BOTH),
    "up-down-counter": ("counter", objects.UpDownCounter, (False,)),
    "queue": ("queue", objects.Queue, BOTH),
    "stack": ("stack", objects.Stack, BOTH),
    "priority-queue": ("priority-queue", objects.PriorityQueue, BOTH),
    "unordered-queue": ("unordered-queue", objects.Bag, BOTH),
    "set": ("set", objects.Set, BOTH),
    "mutex": ("mutex", objects.Mutex, (False,)),
    "unique-ids": ("unique-ids", objects.Ids, (True,)),
    "bank": ("bank", objects.Bank, (False,)),
    "strict-bank": ("strict-bank", objects.Bank, (False,)),
}
SIZES = (2_000, 20_000)
CLIENTS = (5, 10, 30)
TIMEOUT_PERCENTS = (0, 1, 5)
# The part of the history that precedes the violation.
CORRECT_SHARE = 0.9


@dataclass(frozen=True)
class Cell:
    row: str
    is_unique: bool
    operations: int
    clients: int
    timeout_percent: int
    is_valid: bool

    @property
    def model(self) -> str:
        return ROWS[self.row][0]

    def __str__(self) -> str:
        values, verdict = "unique" if self.is_unique else "repeated", "valid" if self.is_valid else "invalid"
        return f"{self.row}_{values}_n{self.operations}_c{self.clients}_t{self.timeout_percent}_{verdict}"


def cells() -> Iterator[Cell]:
    for row, (_, _, values) in ROWS.items():
        for settings in itertools.product(values, SIZES, CLIENTS, TIMEOUT_PERCENTS, BOTH):
            yield Cell(row, *settings)


@dataclass(order=True)
class Interval:
    """The time in which a client waits for a response, and the moment at which its request takes effect."""

    effect: float
    start: float
    end: float
    client: int
    is_timed_out: bool = False


def intervals(cell: Cell, rng: random.Random) -> list[Interval]:
    """Returns the intervals of clients that are nearly always busy, in the order of their effects."""
    idle = [(rng.random(), client) for client in range(cell.clients)]
    heapq.heapify(idle)
    found = []
    for _ in range(cell.operations):
        (start, client), length = idle[0], rng.uniform(0.1, 0.3) + rng.expovariate(1)
        found.append(Interval(start + rng.random() * length, start, start + length, client))
        heapq.heapreplace(idle, (start + length + rng.uniform(0.01, 0.1), client))
    return sorted(found)


def history(cell: Cell, seed: int) -> Iterator[str]:
    """Returns the events of a cell as JSON Lines. Half of the requests that time out take effect."""
    rng = random.Random(f"{cell} {seed}")
    times, correct = intervals(cell, rng), ROWS[cell.row][1](rng, cell.is_unique)
    calls = []
    for number, interval in enumerate(times):
        interval.is_timed_out = number >= 2 and rng.random() * 100 < cell.timeout_percent
        calls.append(correct.next(is_lost=interval.is_timed_out and rng.random() < 0.5))
    if not cell.is_valid:
        late = [pair for pair in list(zip(times, calls))[int(len(calls) * CORRECT_SHARE) :] if not pair[0].is_timed_out]
        reads = [pair for pair in late if pair[1].is_read][:1]
        before = {at: call for at, (it, _) in enumerate(late) for earlier, call in reads if earlier.end < it.start}
        correct.spoil([call for _, call in late], before)
    events = [(moment, at) for at, interval in enumerate(times) for moment in (interval.start, interval.end)]
    processes = list(range(cell.clients))
    for moment, at in sorted(events):
        interval, call = times[at], calls[at]
        ending = "info" if interval.is_timed_out else "fail" if call.is_refused else "ok"
        kind = "invoke" if moment == interval.start else ending
        event = {"process": processes[interval.client], "type": kind, "f": call.function}
        key = {} if call.key is None else {"key": call.key}
        yield json.dumps({**event, **key, "value": call.result if kind == "ok" else call.argument}) + "\n"
        processes[interval.client] += cell.clients if kind == "info" else 0
