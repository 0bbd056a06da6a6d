"""Lists and builds the servers with planted bugs, and starts Squall on them."""

import argparse
import csv
import json
import os
import signal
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
    "reference": ["go", "build", "-trimpath", "-buildvcs=false", "-o", str(BINARIES / "squall-bench-reference")],
    "store": ["go", "build", "-trimpath", "-buildvcs=false", "-o", str(BINARIES / "squall-bench-store")],
}
HALVES = ["tuning", "exam"]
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


def build(directory: Path) -> None:
    environment = os.environ | {"CARGO_TARGET_DIR": str(TARGET), "CGO_ENABLED": "0"}
    subprocess.run(BUILD_COMMANDS[directory.name], cwd=directory, env=environment, check=True)


def build_servers(clusters: list[Path]) -> None:
    for directory in sorted({cluster.parent for cluster in clusters}):
        build(directory)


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


def positive(text: str) -> int:
    if int(text) < 1:
        raise argparse.ArgumentTypeError("must be at least 1")
    return int(text)
