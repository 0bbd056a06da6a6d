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
from pathlib import Path

from run import (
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


def run_seed(squall: Path, directory: Path, bug: Bug, seed: int, has_rules: bool) -> tuple[str, str]:
    """Returns Squall's verdict, and the log of the servers."""
    cluster = directory / bug.cluster.name
    cluster.write_text('environment.BENCHMARK_RECORD = "1"\n' + cluster_text(bug.cluster, bug.name, has_rules))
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
    print_row("cluster", "bug", "seed", "violation", "without_rules", "with_rules")
    verdicts: list[tuple[str, str]] = []
    with tempfile.TemporaryDirectory() as name:
        for seed, bug in zip(range(options.runs), itertools.cycle(bugs)):
            verdict, log = run_seed(squall, Path(name), bug, seed, has_rules=False)
            violation = first_violation(log)
            if violation is None:
                continue
            is_settled = verdict == "invalid" or options.no_rules
            ruled = verdict if is_settled else run_seed(squall, Path(name), bug, seed, has_rules=True)[0]
            verdicts.append((verdict, ruled))
            print_row(bug.cluster.name, bug.name, seed, violation, verdict, ruled)
    without_rules, with_rules = (sum(pair[index] == "invalid" for pair in verdicts) for index in range(2))
    print_row(f"# {len(verdicts)} of {options.runs} runs violate safety; reported: {without_rules} without rules, {with_rules} with")


if __name__ == "__main__":
    main()
