#!/usr/bin/env python3
"""Measures the CPU time that `squall soak` needs to find bugs planted in servers, and fails if the search got worse. See README.md."""

import argparse
import shlex
import signal
import sys
from pathlib import Path

from comparison import COLUMNS, read_results, report
from servers import (
    ALL_ADDITIONS,
    BENCHMARK,
    HALVES,
    NO_BUG,
    TARGET,
    Bug,
    build_servers,
    positive,
    print_row,
    read_bugs,
    run_to_end,
)
from timing import Timer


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


def parse_options() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--squall", type=Path, default=TARGET / "release/squall", metavar="BINARY", help="default: %(default)s")
    parser.add_argument("--half", choices=HALVES, help="only the bugs of this half")
    parser.add_argument("--cluster", type=Path, help="only this cluster, such as raft")
    parser.add_argument("--bug", action="append", help="only this bug; may be repeated")
    parser.add_argument("--limit", type=positive, default=60, help="CPU seconds per soak (default: %(default)s)")
    parser.add_argument("--ranges", type=positive, default=3, help="the number of seed ranges (default: %(default)s)")
    parser.add_argument("--jobs", type=positive, default=1, help="soaks at a time, each on its own core (default: %(default)s)")
    parser.add_argument("--baseline", type=Path, default=BENCHMARK / "baseline.tsv", metavar="FILE", help="default: %(default)s")
    parser.add_argument("flags", nargs="*", metavar="FLAG", help="further flags of each measured soak, after --")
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
    baseline = read_results(options.baseline)
    print_row(*COLUMNS)
    results = []
    for result in Timer(squall, options.flags, options.limit).measure(bugs, options.ranges, options.jobs):
        print_row(*result.cells())
        results.append(result)
    return report(results, baseline)


if __name__ == "__main__":
    sys.exit(main())
