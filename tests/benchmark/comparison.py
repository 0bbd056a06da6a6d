#!/usr/bin/env python3
"""Compares the results of the search benchmark with a baseline, and fails if the search is clearly worse."""

from __future__ import annotations

import argparse
import csv
import math
import random
import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

COLUMNS = ("cluster", "bug", "first_seed", "failed_seed", "cpu_s")
MISS = "miss"
# A change of the generator redraws every soak, so a difference counts only if luck would produce it this seldom.
CHANCE_MAX = 0.05
SHUFFLES = 10_000
# Scaling by the reference program leaves an error, which all soaks of a machine share. See README.md.
TIME_RATIO_MAX = 1.15
# In the baseline, a bug that two ranges find within a third of the limit is never missed by the third range (61 cases).
PATIENCE = 3


@dataclass(frozen=True)
class Result:
    """One soak. A miss has no failed seed, and its time is the limit."""

    cluster: str
    bug: str
    first_seed: int
    failed_seed: int | None
    cpu_s: float

    @property
    def soak(self) -> tuple[str, str, int]:
        return (self.cluster, self.bug, self.first_seed)

    @property
    def is_found(self) -> bool:
        return self.failed_seed is not None

    def within(self, limit_s: float) -> Result:
        """Returns the result that a soak with this limit would have had."""
        return self if self.cpu_s <= limit_s else replace(self, failed_seed=None, cpu_s=limit_s)

    def cells(self) -> tuple[object, ...]:
        return (*self.soak, self.failed_seed if self.is_found else MISS, f"{self.cpu_s:.1f}")


@dataclass
class Comparison:
    lines: list[str] = field(default_factory=list)
    failures: list[str] = field(default_factory=list)


def read_results(path: Path) -> list[Result]:
    results = []
    rows = csv.DictReader(path.read_text().splitlines(), delimiter="\t")
    for row in rows:
        try:
            failed_seed = None if row["failed_seed"] == MISS else int(row["failed_seed"])
            results.append(Result(row["cluster"], row["bug"], int(row["first_seed"]), failed_seed, float(row["cpu_s"])))
        except (KeyError, TypeError, ValueError):
            sys.exit(f"{path}:{rows.line_num}: expected the output of run.py, with the columns {', '.join(COLUMNS)}")
    return results


def chance_of_luck(losses: Sequence[float]) -> float:
    """Returns how often the losses sum to at least as much if each is as likely to be a gain (a paired permutation test)."""
    draw, changes = random.Random(0), [loss for loss in losses if loss != 0]
    # Turning some losses into gains lowers the sum unless they add up to zero or less.
    return sum(sum([loss for loss in changes if draw.random() < 0.5]) <= 0 for _ in range(SHUFFLES)) / SHUFFLES


def pair(results: Sequence[Result], baseline: Sequence[Result]) -> list[tuple[Result, Result]]:
    """Returns each result with the baseline's for the same soak. If only one of them could run longer, it is cut short."""
    earlier = {result.soak: result for result in baseline}
    pairs = []
    for now in results:
        if before := earlier.get(now.soak):
            limit_s = min((result.cpu_s for result in (now, before) if not result.is_found), default=math.inf)
            pairs.append((now.within(limit_s), before.within(limit_s)))
    return pairs


def changed_bugs(pairs: Sequence[tuple[Result, Result]]) -> list[str]:
    """Names each bug that is found in more or in fewer ranges than before."""
    lines = []
    for cluster, bug in dict.fromkeys((now.cluster, now.bug) for now, _ in pairs):
        ranges = [(now, before) for now, before in pairs if (now.cluster, now.bug) == (cluster, bug)]
        found, found_before = sum(now.is_found for now, _ in ranges), sum(before.is_found for _, before in ranges)
        if found != found_before:
            change = "gained" if found > found_before else "lost"
            lines.append(f"{change}: {bug} of {cluster}, found in {found} of {len(ranges)} ranges instead of {found_before}")
    return sorted(lines)


def vanished_bugs(results: Sequence[Result], baseline: Sequence[Result]) -> list[str]:
    """Names each bug that every range of the baseline finds, and that a much longer search has not found at all."""
    failures = []
    for cluster, bug in dict.fromkeys((now.cluster, now.bug) for now in results):
        now, before = ([one for one in side if (one.cluster, one.bug) == (cluster, bug)] for side in (results, baseline))
        if before and all(one.is_found for one in before) and not any(one.is_found for one in now):
            searched_s, needed_s = sum(one.cpu_s for one in now), max(one.cpu_s for one in before)
            if searched_s >= PATIENCE * needed_s:
                failures.append(f"{searched_s:.0f} s do not find {bug} of {cluster}, and the baseline needs at most {needed_s:.0f}")
    return failures


def compare(results: Sequence[Result], baseline: Sequence[Result]) -> Comparison:
    pairs = pair(results, baseline)
    if not pairs:
        return Comparison(failures=["the baseline has none of these soaks, so nothing was compared"])
    comparison = Comparison(changed_bugs(pairs), vanished_bugs(results, baseline))
    if len(pairs) < len(results):
        comparison.lines.append(f"not compared: {len(results) - len(pairs)} soaks that the baseline lacks")

    found, found_before = sum(now.is_found for now, _ in pairs), sum(before.is_found for _, before in pairs)
    chance = chance_of_luck([before.is_found - now.is_found for now, before in pairs])
    comparison.lines.append(f"found {found} of {len(pairs)}, and the baseline {found_before} (p = {chance:.3f})")
    if chance < CHANCE_MAX:
        comparison.failures.append("the search finds clearly fewer bugs than the baseline")

    total_s, total_before_s = sum(now.cpu_s for now, _ in pairs), sum(before.cpu_s for _, before in pairs)
    ratio = total_s / total_before_s
    chance = chance_of_luck([now.cpu_s - before.cpu_s for now, before in pairs])
    comparison.lines.append(f"took {total_s:.0f} CPU s, and the baseline {total_before_s:.0f}: {ratio:.2f} times (p = {chance:.3f})")
    if chance < CHANCE_MAX and ratio > TIME_RATIO_MAX:
        comparison.failures.append("the search takes clearly longer than the baseline")
    return comparison


def report(results: Sequence[Result], baseline: Sequence[Result]) -> int:
    """Prints the comparison on stderr, and returns the exit code."""
    comparison = compare(results, baseline)
    print(*comparison.lines, *(f"FAILED: {failure}" for failure in comparison.failures), sep="\n", file=sys.stderr)
    return 1 if comparison.failures else 0


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("results", type=Path, help="the saved output of run.py")
    parser.add_argument("baseline", type=Path, nargs="?", default=Path(__file__).with_name("baseline.tsv"), help="default: %(default)s")
    options = parser.parse_args()
    return report(read_results(options.results), read_results(options.baseline))


if __name__ == "__main__":
    sys.exit(main())
