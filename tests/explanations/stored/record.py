#!/usr/bin/env python3
"""Records the stored failures that recipes.toml describes. It needs Python 3.11, and Go for the benchmark's servers.

Afterwards, update the snapshots and read them: INSTA_UPDATE=always cargo test --test all explanations::stored
"""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import dataclass, field
from fnmatch import fnmatchcase
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
# A change to the simulation can move a bug's window, so the seeds after a recipe's own are tried too.
SEEDS_MAX = 20
# So many failures with another cause mean that the recipe is wrong.
OTHER_CAUSES_MAX = 3
COPIED_FILES = ["history.jsonl", "result.json.zst", "trace.jsonl.zst"]


@dataclass
class System:
    """A table in [systems]. recipes.toml describes the keys."""

    copy: list[str] = field(default_factory=list)
    files: dict[str, str] = field(default_factory=dict)
    build: str = ""
    test: str = ""
    flags: str = ""


@dataclass
class Failure:
    """A table in [failures]."""

    system: str
    cause: str
    plan: str = ""
    plan_file: str = ""
    bug: str = ""
    keys: str = ""
    flags: str = ""
    seed: int = 0
    shrink: str = "0s"
    shrunk: bool = False


def prepare(project: Path, system: System, failure: Failure) -> None:
    """Writes the system's files into an empty directory, and builds its server."""
    for name in system.copy:
        if (ROOT / name).is_dir():
            shutil.copytree(ROOT / name, project, dirs_exist_ok=True)
        else:
            shutil.copy(ROOT / name, project)
    for name, text in system.files.items():
        (project / name).write_text(text.replace("$BUG", failure.bug).replace("$KEYS", failure.keys))
    (project / "faults").write_text(failure.plan)
    if system.build:
        subprocess.run(system.build, shell=True, cwd=project, env={**os.environ, "BUG": failure.bug}, check=True)


def run(squall: Path, project: Path, system: System, failure: Failure, seed: int) -> str:
    """Runs one seed, stores it in the directory results, and returns the output."""
    arguments = ["run", "--results", str(project / "results"), "--shrink", failure.shrink]
    if failure.plan_file:
        arguments += ["--plan", str(ROOT / failure.plan_file)]
    elif failure.plan:
        arguments += ["--plan", str(project / "faults")]
    else:
        arguments += ["--nemesis", "none"]
    if not failure.plan_file.endswith(".json"):
        arguments += ["--seed", str(seed), *shlex.split(failure.flags or system.flags)]
    # A version manager's python3 would put the path of its installation into tracebacks.
    environment = {**os.environ, "PATH": os.pathsep.join([os.defpath, os.environ["PATH"]])}
    if system.test:
        command, directory = ["cargo", "test", "--workspace", "--test", "all", "--", "--exact", system.test], ROOT
        environment = {**os.environ, "SQUALL_COMMAND": shlex.join(arguments), "PLANTED_BUG": failure.bug}
    else:
        command, directory = [str(squall), *arguments, "cluster.toml"], project
    done = subprocess.run(command, cwd=directory, env=environment, capture_output=True, text=True, check=False)
    if not (project / "results/latest/run.json").exists():
        sys.exit(f"{shlex.join(command)} stored no run:\n{done.stdout}{done.stderr}")
    return done.stderr


def cause_of(run_directory: Path) -> str | None:
    if not (run_directory / "run.json").exists():
        return None
    name: str | None = json.loads((run_directory / "run.json").read_text()).get("story", {}).get("name")
    return name


def store(source: Path, target: Path) -> None:
    """Copies the files that an explanation needs, without the explanation itself and without paths."""
    target.mkdir(parents=True, exist_ok=True)
    for name in COPIED_FILES:
        shutil.copyfile(source / name, target / name)
    # The result holds a checksum of the plan, which ignores only whitespace.
    (target / "plan.json").write_text("".join(line.strip() for line in (source / "plan.json").open()) + "\n")
    record = json.loads((source / "run.json").read_text())
    del record["story"]
    record["run"].update(results=None, replay="", elapsed_ms=0)
    (target / "run.json").write_text(json.dumps(record, separators=(",", ":")) + "\n")


def record(squall: Path, system: System, failure: Failure, target: Path) -> bool:
    """Records one failure in the directory `target`. Returns false if no seed has the expected cause."""
    with tempfile.TemporaryDirectory(prefix="squall-recording-") as scratch:
        project = Path(scratch)
        prepare(project, system, failure)
        source = project / "results/latest" / ("shrunk" if failure.shrunk else "")
        seeds = 1 if failure.plan_file.endswith(".json") else SEEDS_MAX
        other_causes = []
        for seed in range(failure.seed, failure.seed + seeds):
            output = run(squall, project, system, failure, seed)
            cause = cause_of(source)
            if cause and fnmatchcase(cause, failure.cause):
                store(source, target)
                size = sum(file.stat().st_size for file in target.iterdir())
                print(f"{target.name}: seed {seed}, {size // 1000} kB", flush=True)
                return True
            if cause:
                other_causes.append(cause)
            if len(other_causes) == OTHER_CAUSES_MAX:
                break
            shutil.rmtree(project / "results")
    print(f"{target.name}: expected {failure.cause}, but found {other_causes}. The last output was:\n{output}", flush=True)
    return False


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help="the failures to record [default: all]")
    parser.add_argument("--squall", type=Path, default=ROOT / "target/debug/squall", help="the binary to run")
    parser.add_argument("--into", type=Path, default=HERE, help="the directory to write to, instead of the collection")
    options = parser.parse_args()
    recipes = tomllib.loads((HERE / "recipes.toml").read_text())
    if not options.squall.is_file():
        parser.error(f"{options.squall} does not exist; run cargo build, or pass --squall")
    if unknown := [name for name in options.names if name not in recipes["failures"]]:
        parser.error(f"recipes.toml has no failure {', '.join(unknown)}")
    missing = []
    for name in options.names or recipes["failures"]:
        failure = Failure(**recipes["failures"][name])
        system = System(**recipes["systems"][failure.system])
        if not record(options.squall.resolve(), system, failure, options.into / name):
            missing.append(name)
    if missing:
        sys.exit(f"not recorded: {' '.join(missing)}")


if __name__ == "__main__":
    main()
