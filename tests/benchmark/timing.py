"""Measures the CPU time of soaks, scaled so that it does not depend on the speed of the machine."""

from __future__ import annotations

import os
import queue
import statistics
import subprocess
import sys
import threading
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from comparison import Result
from servers import BENCHMARK, BINARIES, Bug, build, read_verdicts, start

SEEDS_PER_RANGE = 1000
# Times are scaled to a machine on which the reference program takes this long.
REFERENCE_S = 0.38
# One run of the reference is noisy, but a long average would not follow the load of the machine.
REFERENCE_RUNS = 5
# Unlike getrusage, perf also counts processes that are still running or that their parent never waits for.
PERF = ["perf", "stat", "--event", "task-clock", "--interval-print", "500", "--field-separator", ";"]


def interval_seconds(line: str) -> float | None:
    """Returns the CPU time in a line from perf, or None if the line is a message."""
    if ";task-clock" not in line:
        return None
    return 0.0 if "<not counted>" in line else float(line.partition(";msec;")[0].rpartition(";")[2]) / 1000


def reference_seconds() -> float:
    done = subprocess.run([*PERF, str(BINARIES / "squall-bench-reference")], stderr=subprocess.PIPE, text=True, check=False)
    seconds = sum(interval_seconds(line) or 0.0 for line in done.stderr.splitlines())
    if done.returncode != 0 or seconds == 0:
        sys.exit(f"perf cannot time the reference program:\n{done.stderr}")
    return seconds


class Timer:
    """Runs soaks until they find their bug or reach the limit."""

    def __init__(self, squall: str, flags: Sequence[str], limit_s: float) -> None:
        self.soak = [squall, "soak", "--fail-fast", "--jobs", "1", *flags]
        self.limit_s = limit_s
        self.references_s: list[float] = []
        self.stopping = threading.Event()

    def measure(self, bugs: list[Bug], ranges: int, jobs: int) -> Iterator[Result]:
        """Yields the result of each bug in each range of seeds, one range after the other."""
        allowed = sorted(os.sched_getaffinity(0))
        if jobs > len(allowed):
            sys.exit(f"--jobs {jobs} needs {jobs} cores, but there are {len(allowed)}")
        cores: queue.SimpleQueue[int] = queue.SimpleQueue()
        for core in allowed:
            cores.put(core)
        build(BENCHMARK / "reference")
        # A ptrace stop costs several times as much across two cores, so each worker and its children stay on one.
        workers = ThreadPoolExecutor(jobs, initializer=lambda: os.sched_setaffinity(0, {cores.get()}))
        try:
            first_seeds = range(0, ranges * SEEDS_PER_RANGE, SEEDS_PER_RANGE)
            for soak in [workers.submit(self.search, bug, first_seed) for first_seed in first_seeds for bug in bugs]:
                yield soak.result()
        finally:
            self.stopping.set()
            workers.shutdown(cancel_futures=True)
        low, middle, high = (summary(self.references_s) / REFERENCE_S for summary in (min, statistics.median, max))
        print(f"a scaled second was {middle:.2f} CPU seconds on this machine ({low:.2f} to {high:.2f})", file=sys.stderr)

    def slowness(self) -> float:
        """Runs the reference, and returns this machine's CPU seconds per scaled second."""
        self.references_s.append(reference_seconds())
        while len(self.references_s) < REFERENCE_RUNS:
            self.references_s.append(reference_seconds())
        return statistics.median(self.references_s[-REFERENCE_RUNS:]) / REFERENCE_S

    def search(self, bug: Bug, first_seed: int) -> Result:
        slowness = self.slowness()
        miss = Result(bug.cluster.name, bug.name, first_seed, None, self.limit_s)
        # On a shared stderr, Squall's messages can end up in the middle of perf's lines.
        redirect = ["sh", "-c", 'exec "$@" 2>messages.txt', "sh"]
        seeds = ["--seeds", f"{first_seed}..{first_seed + SEEDS_PER_RANGE}"]
        cpu_s, messages = 0.0, ""
        with start(PERF + redirect + self.soak + seeds, bug.cluster, bug.name) as (process, output):
            for line in process.stderr or []:
                seconds = interval_seconds(line)
                if seconds is None:
                    messages += line
                else:
                    cpu_s += seconds / slowness
                if cpu_s > self.limit_s or self.stopping.is_set():
                    return miss
            with suppress(FileNotFoundError):
                messages += output.with_name("messages.txt").read_text()
            verdicts = read_verdicts(output, messages)
        failed = [seed for seed, verdict in verdicts.items() if verdict == "invalid"]
        if failed:
            return Result(bug.cluster.name, bug.name, first_seed, min(failed), cpu_s)
        if len(verdicts) < SEEDS_PER_RANGE:
            sys.exit(f"the soak of {bug.name} ended early:\n{messages}")
        return miss
