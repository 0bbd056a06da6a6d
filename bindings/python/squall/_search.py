"""Looks for a linearization under a custom model in the test's own process, where a step needs no round trip.

The search is incomplete: it can only show that a history is valid. If it finds nothing, the squall binary decides the
history and explains it, and gets the steps that the model has already taken.
"""

from __future__ import annotations

import time
from collections.abc import Iterator
from typing import TYPE_CHECKING

from ._operation import Operation
from ._own_model import OwnModel

#: The number of steps that the model may take for a history, in addition to `STEPS_PER_OPERATION` for each operation.
STEPS_MAX = 300_000
STEPS_PER_OPERATION = 16
#: The estimated memory for one step and its search positions, in bytes.
STEP_BYTES = 400
#: The work, in candidates considered, that each operation and each new step pays for. If a search needs more, it mostly
#: repeats known steps, which the binary does faster.
WORK_PER_STEP = 16

if TYPE_CHECKING:
    #: The number of completed operations whose return is passed, the bit set of the later ones that are already placed, the
    #: bit set of the placed indeterminate operations, and the state.
    Position = tuple[int, int, int, int]


def find_orders(model: OwnModel, operations: list[Operation], deadline: float, memory_bytes: int | None) -> list[list[int]] | None:
    """Returns a linearization of each partition as operation numbers, or None if it does not find them all."""
    steps_max = STEPS_MAX + STEPS_PER_OPERATION * len(operations)
    if memory_bytes is not None:
        steps_max = min(steps_max, memory_bytes // STEP_BYTES)
    # A partition after a failed one is searched too, because the binary will need its steps.
    orders = [_Search(model, operations, numbers).run(steps_max, deadline) for numbers in model.partitions]
    found = [order for order in orders if order is not None]
    return found if len(found) == len(orders) else None


class _Search:
    """A depth-first search of one partition that places operations in the order of their returns where it can."""

    def __init__(self, model: OwnModel, operations: list[Operation], numbers: list[int]) -> None:
        self._model, self._operations = model, operations
        ends = sorted((operations[it].end_ns or 0, it) for it in numbers if operations[it].outcome == "ok")
        #: The completed operations in the order of their returns. An operation's index here is its rank.
        self._completed = [number for _, number in ends]
        self._ends = [end for end, _ in ends]
        self._functions = [operations[it].function for it in self._completed]
        self._indeterminate = [it for it in numbers if operations[it].outcome == "info"]
        #: The start and rank of each completed operation that is not in `_windows` yet. The earliest is last.
        self._waiting = sorted(((operations[it].start_ns, rank) for rank, it in enumerate(self._completed)), reverse=True)
        #: For each rank so far, the ranks of the operations in flight at its return, in the order in which to try them.
        self._windows: list[list[int]] = []
        #: The functions that have changed a state. The others seem to be reads.
        self._updates: set[str] = set()
        self._work = 0

    def run(self, steps_max: int, deadline: float) -> list[int] | None:
        steps, count = self._model.steps, len(self._completed)
        if not count:
            return []
        # The work is limited to `WORK_PER_STEP` times the number of the partition's operations and new steps.
        self._work = WORK_PER_STEP * (len(steps) - count - len(self._indeterminate))
        order: list[int] = []
        visited: set[Position] = set()
        stack = [self._moves(0, 0, 0, self._model.initial())]
        while stack and self._work <= WORK_PER_STEP * len(steps) and len(steps) < steps_max and time.monotonic() < deadline:
            for number, position in stack[-1]:
                if position[0] == count:
                    return [*order, number]
                if position not in visited:
                    visited.add(position)
                    order.append(number)
                    stack.append(self._moves(*position))
                    break
            else:
                stack.pop()
                del order[-1:]
        return None

    def _moves(self, passed: int, placed: int, spent: int, state: int) -> Iterator[tuple[int, Position]]:
        """Yields each operation that can be next, with the position after it."""
        step = self._model.step
        while passed >= len(self._windows):
            self._add_window()
        window = self._windows[passed]
        self._work += len(window)
        for rank in window:
            bit = 1 << (rank - passed)
            if placed & bit:
                continue
            number = self._completed[rank]
            states = step(state, number)
            if not states:
                continue
            if states != (state,):
                self._updates.add(self._functions[rank])
            now = placed | bit
            run = (now ^ (now + 1)).bit_length() - 1
            for after in states:
                yield number, (passed + run, now >> run, spent, after)
            if self._functions[rank] not in self._updates:
                # A legal read loses nothing by being placed now.
                return
        for index, number in enumerate(self._indeterminate):
            if self._operations[number].start_ns > self._ends[passed]:
                break
            self._work += 1
            if not spent >> index & 1:
                for after in step(state, number):
                    if after != state:
                        yield number, (passed, placed, spent | 1 << index, after)

    def _add_window(self) -> None:
        due = len(self._windows)
        ranks = [it for it in self._windows[-1] if it >= due] if due else []
        while self._waiting and self._waiting[-1][0] <= self._ends[due]:
            ranks.append(self._waiting.pop()[1])
        ranks.sort(key=lambda it: (self._functions[it] in self._updates, it))
        self._work += len(ranks)
        self._windows.append(ranks)
