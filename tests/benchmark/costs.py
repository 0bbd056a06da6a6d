#!/usr/bin/env python3
"""Measures the table in docs/costs.md, and rewrites it. Needs Linux, etcd and redis-server."""

from __future__ import annotations

import argparse
import json
import os
import resource
import shlex
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
PAGE = ROOT / "docs/costs.md"
BEGIN = "<!-- The output of tests/benchmark/costs.py begins here. -->\n"
END = "<!-- The output of tests/benchmark/costs.py ends here. -->\n"

# The systems, each with the arguments of its soak.
SEEDS = {
    "the built-in Paxos cluster": "--seeds 0..200",
    "five Maelstrom nodes in Python": "--workload g-set --seeds 0..6 -- python3 examples/programs/g_set.py",
    "three etcd servers": "examples/servers/etcd.toml --seeds 0..20",
}
FAILURES = {
    "the built-in Paxos cluster": "--bug accept-below-promise --fail-fast",
    "three Redis servers": "examples/servers/redis.toml --fail-fast",
    "three etcd servers": "examples/servers/etcd-local-reads.toml --fail-fast",
}
OPERATIONS = 1_000_000
CLIENTS = 10


def cpu_seconds(*command: str | Path) -> float:
    """Runs a command that waits for all of its child processes, and returns its CPU time."""
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    subprocess.run(command, cwd=ROOT, check=True)
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def soak(squall: Path, arguments: str, must_fail: bool) -> tuple[int, dict[str, int]]:
    """Returns the number of seeds of a soak, and the CPU milliseconds of each of its phases."""
    with tempfile.TemporaryDirectory() as directory:
        command = [str(squall), "soak", "--jobs", "1", "--json", "--results", directory, *shlex.split(arguments)]
        environment = {**os.environ, "SQUALL_CACHE": f"{directory}/cache"}
        result = subprocess.run(command, cwd=ROOT, env=environment, stdout=subprocess.PIPE, text=True, check=False)
    if result.returncode not in ([1] if must_fail else [0, 1, 4]):
        sys.exit(f"squall soak {arguments} exited with {result.returncode}")
    summary = json.loads(result.stdout.splitlines()[-1])
    return summary["seeds"], summary["cpu_time"]["phases_ms"]


def write_history(path: Path) -> None:
    """Writes overlapping operations on one register, in which each read returns the write before it."""
    with path.open("w") as file:
        print("client,op,value,start,end", file=file)
        for time in range(OPERATIONS):
            function = "read" if time % 2 else "write"
            print(time % CLIENTS, function, time // 2 + 1, time, time + CLIENTS - 1, sep=",", file=file)


def measure(squall: Path, scratch: Path) -> Iterator[tuple[str, str, float]]:
    for system, arguments in SEEDS.items():
        seeds, phases = soak(squall, arguments, must_fail=False)
        yield f"A seed of {system}", f"squall soak {arguments}", phases["seeds"] / seeds / 1000
    for system, arguments in FAILURES.items():
        _, phases = soak(squall, arguments, must_fail=True)
        diagnosis_ms = sum(phases.get(phase, 0) for phase in ["confirmation", "shrinking", "counterfactual"])
        yield f"A failure of {system}", f"squall soak {arguments}", diagnosis_ms / 1000
    write_history(scratch / "ops.csv")
    seconds = cpu_seconds(squall, "check", "--jobs", "1", scratch / "ops.csv")
    yield "Checking a million register operations", "squall check ops.csv", seconds


def conditions() -> str:
    def first_line(*command: str) -> str:
        return subprocess.check_output(command, cwd=ROOT, text=True).splitlines()[0]

    cpu = first_line("grep", "model name", "/proc/cpuinfo").partition(": ")[2].replace(" Processor", "")
    commit = first_line("git", "rev-parse", "--short", "HEAD")
    etcd = first_line("etcd", "--version").split()[-1]
    return f"Measured at commit {commit}, with etcd {etcd}, on {os.cpu_count()} cores of this CPU: {cpu}."


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--built", nargs=2, metavar=("BINARY", "SECONDS"), help="reuse a clean release build that took this CPU time"
    )
    built = parser.parse_args().built
    lines = [conditions(), "", "| Work | Command | CPU seconds |", "|---|---|---|"]
    with tempfile.TemporaryDirectory() as scratch:
        if built:
            squall, build_seconds = Path(built[0]).resolve(), float(built[1])
        else:
            build_seconds = cpu_seconds("cargo", "build", "--release", "--locked", "--target-dir", scratch)
            squall = Path(scratch, "release/squall")
        rows = [*measure(squall, Path(scratch)), ("A clean build", "cargo build --release", build_seconds)]
    for work, command, seconds in rows:
        rounded = float(f"{seconds:.2g}")
        lines.append(f"| {work} | `{command}` | {rounded:,g} |")
    before, rest = PAGE.read_text().split(BEGIN)
    table = "\n".join(lines)
    PAGE.write_text(f"{before}{BEGIN}\n{table}\n\n{END}{rest.split(END)[1]}")


if __name__ == "__main__":
    main()
