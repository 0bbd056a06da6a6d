#!/usr/bin/env python3
"""Measures how many of the runs that violate safety inside a cluster Squall reports. See docs/observation.md."""

from __future__ import annotations

import argparse
import itertools
import json
import os
import re
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from servers import (
    ALL_ADDITIONS,
    BINARIES,
    TARGET,
    Bug,
    build_servers,
    cluster_text,
    positive,
    print_row,
    read_bugs,
)

RECORD = re.compile(r"(?P<server>n\d+) INFO output: server stdout: record (?P<kind>elected|applied) (?P<place>\S+) ?(?P<entry>\S*)")


def first_violation(log: str) -> str | None:
    """Returns the first term with two leaders, or the first position at which two different entries were applied."""
    first_values: dict[tuple[str, str], str] = {}
    for line in RECORD.finditer(log):
        value = line["server"] if line["kind"] == "elected" else line["entry"]
        if first_values.setdefault((line["kind"], line["place"]), value) != value:
            return f"{line['kind']} {line['place']}"
    if not first_values:
        raise ValueError("the servers have kept no record")
    return None


def run_seed(squall: Path, directory: Path, bug: Bug, seed: int, additions: Sequence[str]) -> tuple[str, str]:
    """Returns Squall's verdict, and the log of the servers."""
    cluster = directory / "-".join([bug.name, *additions, bug.cluster.name])
    # Writing the file again would repeat its calibration.
    if not cluster.exists():
        cluster.write_text('environment.BENCHMARK_RECORD = "1"\n' + cluster_text(bug.cluster, bug.name, additions))
    environment = {"PATH": f"{BINARIES}:{os.environ['PATH']}", "SQUALL_CACHE": str(directory / "cache")}
    with tempfile.TemporaryDirectory() as results:
        command = [str(squall), "run", str(cluster), "--seed", str(seed), "--shrink", "0s", "--json", "--quiet", "--results", results]
        done = subprocess.run(command, env=environment, capture_output=True, text=True, check=False)
        if not done.stdout:
            raise RuntimeError(done.stderr)
        line = json.loads(done.stdout.splitlines()[-1])
        return line["verdict"], (Path(line["results"]) / "log.txt").read_text()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--squall", type=Path, default=TARGET / "release/squall", metavar="BINARY", help="default: %(default)s")
    parser.add_argument("--runs", type=positive, default=200, help="the number of runs, spread over the bugs (default: %(default)s)")
    parser.add_argument("--no-rules", action="store_true", help="for a release that has no log rules")
    options = parser.parse_args()
    bugs = [bug for bug in read_bugs() if bug.cluster.parent.name != "store"]
    build_servers([bug.cluster for bug in bugs])
    squall = options.squall.resolve()
    print_row("cluster", "bug", "seed", "violation", "plain", "with_rules", "with_rules_and_replicas")
    rows: list[list[str]] = []
    with tempfile.TemporaryDirectory() as name:
        for seed, bug in zip(range(options.runs), itertools.cycle(bugs)):
            verdict, log = run_seed(squall, Path(name), bug, seed, ())
            violation = first_violation(log)
            if violation is None:
                continue
            row = [verdict]
            for count in range(1, len(ALL_ADDITIONS) + 1):
                is_settled = row[-1] == "invalid" or options.no_rules
                row.append(row[-1] if is_settled else run_seed(squall, Path(name), bug, seed, ALL_ADDITIONS[:count])[0])
            rows.append(row)
            print_row(bug.cluster.name, bug.name, seed, violation, *row)
    print_row(f"# {len(rows)} of {options.runs} runs violate safety; reported:", *(column.count("invalid") for column in zip(*rows)))


if __name__ == "__main__":
    main()
