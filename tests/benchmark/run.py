#!/usr/bin/env python3
"""Measures the CPU time that `squall soak` needs to find bugs planted in servers. See docs/search.md."""

import argparse
import csv
import json
import math
import os
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

BENCHMARK = Path(__file__).resolve().parent
TARGET = Path(os.environ.get("CARGO_TARGET_DIR", BENCHMARK.parents[1] / "target")).resolve()
BINARIES = TARGET / "benchmark"
BUILD_COMMANDS = {
    "built-in": ["cargo", "build", "--locked", "--profile", "benchmark"],
    "raft": ["go", "build", "-trimpath", "-buildvcs=false", "-o", str(BINARIES / "squall-bench-raft")],
    "store": ["go", "build", "-trimpath", "-buildvcs=false", "-o", str(BINARIES / "squall-bench-store")],
}
HALVES = ["tuning", "exam"]
SEEDS_PER_RANGE = 1000
NO_BUG = "none"
ALL_ADDITIONS = ("rules", "replicas")


@dataclass(frozen=True)
class Bug:
    cluster: Path
    name: str
    half: str


def read_bugs() -> Iterator[Bug]:
    for table in sorted(BENCHMARK.glob("*/bugs.tsv")):
        for row in csv.DictReader(table.read_text().splitlines(), delimiter="\t"):
            yield Bug(table.parent / row["cluster"], row["bug"], row["half"])


def print_row(*cells: object) -> None:
    print(*cells, sep="\t", flush=True)


def cluster_text(cluster: Path, bug: str, additions: Sequence[str]) -> str:
    """Returns the cluster file with the bug enabled, and with its protocol's tables from the directories `additions`."""
    paths = [path for directory in additions for path in BENCHMARK.glob(f"{directory}/*.toml")]
    tables = [path.read_text() for path in paths if cluster.stem.startswith(path.stem)]
    return "\n".join([cluster.read_text().replace(f"--bug {NO_BUG}", f"--bug {bug}"), *tables])


def build_servers(clusters: list[Path]) -> None:
    environment = os.environ | {"CARGO_TARGET_DIR": str(TARGET), "CGO_ENABLED": "0"}
    for directory in sorted({cluster.parent for cluster in clusters}):
        subprocess.run(BUILD_COMMANDS[directory.name], cwd=directory, env=environment, check=True)


@contextmanager
def start(command: list[str], cluster: Path, bug: str, additions: Sequence[str] = ()) -> Iterator[tuple[subprocess.Popen[str], Path]]:
    """Starts Squall with the bug enabled and an empty cache. Yields the process and the file that receives its JSON."""
    with tempfile.TemporaryDirectory() as name:
        directory = Path(name)
        (directory / cluster.name).write_text(cluster_text(cluster, bug, additions))
        environment = {"PATH": f"{BINARIES}:{os.environ['PATH']}", "SQUALL_CACHE": str(directory / "cache")}
        output = directory / "output.jsonl"
        command = [*command, cluster.name, "--shrink", "0s", "--json", "--quiet"]
        with output.open("w") as stdout, subprocess.Popen(
            command, cwd=directory, env=environment, stdout=stdout, stderr=subprocess.PIPE, text=True, start_new_session=True
        ) as process:
            try:
                yield process, output
            finally:
                with suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)


def read_verdicts(output: Path, messages: str) -> dict[int, str]:
    """Returns the verdict of each seed. Exits with Squall's messages if no seed could be judged."""
    lines = map(json.loads, output.read_text().splitlines())
    verdicts = {line["seed"]: line["verdict"] for line in lines if "seed" in line}
    if set(verdicts.values()) <= {"unknown"}:
        sys.exit(f"squall reached no verdict:\n{messages}")
    return verdicts


def run_to_end(command: list[str], cluster: Path, bug: str, additions: Sequence[str] = ()) -> dict[int, str]:
    with start(command, cluster, bug, additions) as (process, output):
        _, messages = process.communicate()
        return read_verdicts(output, messages)


def seconds_to_find(squall: str, bug: Bug, first_seed: int, limit_s: float) -> float:
    """Returns the CPU seconds of a soak that finds the bug, or infinity for a miss."""
    # Unlike getrusage, perf also counts processes that are still running or that their parent never waits for.
    perf = ["perf", "stat", "--event", "task-clock", "--interval-print", "500", "--field-separator", ";"]
    # On a shared stderr, Squall's messages can end up in the middle of perf's lines.
    redirect = ["sh", "-c", 'exec "$@" 2>messages.txt', "sh"]
    soak = [squall, "soak", "--fail-fast", "--jobs", "1", "--seeds", f"{first_seed}..{first_seed + SEEDS_PER_RANGE}"]
    cpu_s, messages = 0.0, ""
    with start(perf + redirect + soak, bug.cluster, bug.name) as (process, output):
        for line in process.stderr or []:
            if ";task-clock" not in line:
                messages += line
            elif "<not counted>" not in line:
                cpu_s += float(line.partition(";msec;")[0].rpartition(";")[2]) / 1000
            if cpu_s > limit_s:
                return math.inf
        with suppress(FileNotFoundError):
            messages += output.with_name("messages.txt").read_text()
        verdicts = read_verdicts(output, messages)
    if "invalid" in verdicts.values():
        return cpu_s
    if len(verdicts) < SEEDS_PER_RANGE:
        sys.exit(f"the soak of {bug.name} ended early:\n{messages}")
    return math.inf


def format_seconds(seconds: float) -> str:
    return "miss" if seconds == math.inf else f"{seconds:.1f}"


def measure(squall: str, bugs: list[Bug], ranges: int, limit_s: float) -> None:
    first_seeds = range(0, ranges * SEEDS_PER_RANGE, SEEDS_PER_RANGE)
    print_row("cluster", "bug", "half", *(f"from_{seed}" for seed in first_seeds), "median")
    medians: dict[str, list[float]] = {}
    for bug in bugs:
        times: list[float] = []
        for seed in first_seeds:
            times.append(seconds_to_find(squall, bug, seed, limit_s))
            if 2 * times.count(math.inf) > ranges:
                break
        median = statistics.median(times)
        medians.setdefault(bug.half, []).append(median)
        skipped = ["-"] * (ranges - len(times))
        print_row(bug.cluster.name, bug.name, bug.half, *map(format_seconds, times), *skipped, format_seconds(median))
    for half, times in medians.items():
        found = len(times) - times.count(math.inf)
        total_s = sum(min(seconds, limit_s) for seconds in times)
        print_row(f"# {half}: found {found} of {len(times)} in {total_s:.1f} CPU seconds, counting a miss as {limit_s:g}")


def witness_options(bug: Bug) -> list[str]:
    plan = bug.cluster.parent / "plans" / f"{bug.cluster.stem}-{bug.name}.plan"
    if not plan.exists():
        return ["--plan", str(plan.with_suffix(".json"))]
    first_line = plan.read_text().splitlines()[0]
    return ["--plan", str(plan), *shlex.split(first_line.removeprefix("# options:"))]


def check_witnesses(squall: str, bugs: list[Bug]) -> bool:
    print_row("cluster", "bug", "with_bug", "without_bug", "result")
    results = []
    for bug in bugs:
        command = [squall, "run", *witness_options(bug)]
        [with_bug] = run_to_end(command, bug.cluster, bug.name).values()
        [without_bug] = run_to_end(command, bug.cluster, NO_BUG).values()
        results.append(with_bug == "invalid" and without_bug in ("valid", "vacuous"))
        print_row(bug.cluster.name, bug.name, with_bug, without_bug, "ok" if results[-1] else "FAILED")
    return all(results)


def check_correct_servers(squall: str, clusters: list[Path], seeds: int) -> bool:
    print_row("cluster", "valid", "vacuous", "failed_seeds")
    results = []
    for cluster in clusters:
        verdicts = run_to_end([squall, "soak", "--jobs", "1", "--seeds", f"0..{seeds}"], cluster, NO_BUG, ALL_ADDITIONS)
        failures = [f"{seed} {verdict}" for seed, verdict in verdicts.items() if verdict not in ("valid", "vacuous")]
        count = list(verdicts.values()).count
        print_row(cluster.name, count("valid"), count("vacuous"), ", ".join(failures) or "-")
        results.append(not failures and len(verdicts) == seeds)
    return all(results)


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--squall", type=Path, default=TARGET / "release/squall", metavar="BINARY", help="default: %(default)s")
    parser.add_argument("--half", choices=HALVES, help="only the bugs of this half")
    parser.add_argument("--cluster", type=Path, help="only this cluster, such as raft")
    parser.add_argument("--bug", action="append", help="only this bug; may be repeated")
    parser.add_argument("--limit", type=positive, default=60, help="CPU seconds per soak (default: %(default)s)")
    parser.add_argument("--ranges", type=positive, default=3, help="the number of seed ranges (default: %(default)s)")
    mode = parser.add_mutually_exclusive_group()
    mode.add_argument("--witnesses", action="store_true", help="check that each bug's plan exposes it")
    mode.add_argument("--correct", type=positive, metavar="SEEDS", help="soak the servers without bugs, with their log rules and the comparison of replicas")
    return parser.parse_args()


def main() -> int:
    options = parse_options()
    # Exiting through an exception also stops the current soak.
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    if not options.squall.is_file():
        sys.exit(f"{options.squall} does not exist; run `cargo build --release` or pass --squall")
    squall = str(options.squall.resolve())
    bugs = [
        bug
        for bug in read_bugs()
        if options.half in (None, bug.half)
        and (options.cluster is None or options.cluster.stem == bug.cluster.stem)
        and (options.bug is None or bug.name in options.bug)
    ]
    if not bugs:
        sys.exit(f"no bug matches these options; see {BENCHMARK}/*/bugs.tsv")
    clusters = sorted({bug.cluster for bug in bugs})
    build_servers(clusters)
    if options.witnesses:
        return 0 if check_witnesses(squall, bugs) else 1
    if options.correct:
        return 0 if check_correct_servers(squall, clusters, options.correct) else 1
    measure(squall, bugs, options.ranges, options.limit)
    return 0


if __name__ == "__main__":
    sys.exit(main())
