#!/usr/bin/env python3
"""Checks a grid of generated histories, and prints the cells that stay undecided or whose proofs are slow."""

from __future__ import annotations

import argparse
import re
import resource
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path

from cells import Cell, cells, history

# A cell counts as decided if its verdict takes at most this many CPU seconds.
SECONDS_MAX = 5
# A report and a certificate may cost this multiple of the plain check, plus these seconds.
PROOF_FACTOR, PROOF_SECONDS = 3, 0.3
VALID, INVALID, UNKNOWN = 0, 1, 3


@dataclass
class Run:
    code: int
    cpu_seconds: float


def run(*command: str | Path, seconds_max: int) -> Run:
    """Runs a command. One that exceeds its CPU time is killed, and counts as unknown."""

    def limit() -> None:
        resource.setrlimit(resource.RLIMIT_CPU, (seconds_max, seconds_max))

    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    code = subprocess.run(command, capture_output=True, preexec_fn=limit, check=False).returncode
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    return Run(UNKNOWN if code == -9 else code, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime)


def measure(squall: Path, cell: Cell, file: Path) -> tuple[str, str]:
    """Returns the worst finding about a cell, and its times."""
    check: list[str | Path] = [squall, "check", file, "--model", cell.model, "--jobs", "1"]
    plain = run(*check, seconds_max=SECONDS_MAX)
    times = f"{plain.cpu_seconds:.2f} s"
    if plain.code == UNKNOWN:
        return "undecided", times
    if plain.code != (VALID if cell.is_valid else INVALID):
        return "wrong", f"exit code {plain.code}"
    if cell.is_valid:
        return "good", times
    with tempfile.TemporaryDirectory() as directory:
        report, certificate = Path(directory, "report.html"), Path(directory, "certificate.json")
        proven = run(*check, "--report", report, "--certificate", certificate, seconds_max=4 * SECONDS_MAX)
        verified = run(squall, "verify", file, certificate, seconds_max=SECONDS_MAX)
    times += f", {proven.cpu_seconds:.2f} s with its proofs, {verified.cpu_seconds:.2f} s to verify"
    if proven.code != INVALID or verified.code != VALID:
        return "unproven", times
    return "slow proof" if proven.cpu_seconds > PROOF_FACTOR * plain.cpu_seconds + PROOF_SECONDS else "good", times


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("squall", type=Path, help="a release build of squall")
    parser.add_argument("--only", default="", metavar="REGEX", help="check only the cells with a matching name")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--keep", type=Path, metavar="DIR", help="keep the histories there, and reuse them")
    parser.add_argument("--verbose", action="store_true", help="print every cell")
    options = parser.parse_args()
    counts = dict.fromkeys(["good", "slow proof", "unproven", "undecided", "wrong"], 0)
    for cell in cells():
        if not re.search(options.only, str(cell)):
            continue
        with tempfile.TemporaryDirectory() as scratch:
            file = (options.keep or Path(scratch)) / f"{cell}_{options.seed}.jsonl"
            if not file.exists():
                file.write_text("".join(history(cell, options.seed)))
            finding, times = measure(options.squall, cell, file)
        counts[finding] += 1
        if options.verbose or finding != "good":
            print(f"{cell}: {finding}, {times}", flush=True)
    print(f"{sum(counts.values())} cells: " + ", ".join(f"{count} {finding}" for finding, count in counts.items()))
    return 1 if counts["wrong"] or counts["unproven"] else 0


if __name__ == "__main__":
    sys.exit(main())
