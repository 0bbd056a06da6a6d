"""Runs `squall soak` and `squall replay` as tests."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

from ._command import _binary
from ._errors import SquallError

#: The exit codes for the verdicts invalid, unknown and vacuous, and for a run that is not deterministic.
_FAILING_CODES = (1, 3, 4, 5)
#: The beginnings of the lines that state those verdicts.
_VERDICTS = ("invalid:", "unknown:", "vacuous:")
#: How long an interrupted command gets to stop its servers, in seconds.
_STOP_S = 10


def soak(cluster: str | os.PathLike[str], *, seeds: range = range(20), options: Sequence[str] = ()) -> None:
    """Tests a cluster file or Compose file until a seed fails. `options` are further arguments of `squall soak`.

    Raises `AssertionError` with the explanation and the report's path unless the verdict is valid, and `SquallError`
    if the soak cannot run.
    """
    __tracebackhide__ = True
    if not isinstance(seeds, range) or seeds.step != 1:
        raise SquallError(f"seeds must be consecutive, such as range(20), not {seeds!r}")
    _run(["soak", f"--programs={os.fspath(cluster)}", f"--seeds={seeds.start}..{seeds.stop}", "--fail-fast"], options)


def replay(plan: str | os.PathLike[str], cluster: str | os.PathLike[str], *, options: Sequence[str] = ()) -> None:
    """Runs the faults and operations of a saved failure against the cluster as it is now. Raises like `soak`.

    `plan` is a file that `squall replay --save` has written, or the directory of a run.
    """
    __tracebackhide__ = True
    source = Path(plan, "plan.json") if Path(plan).is_dir() else Path(plan)
    with tempfile.TemporaryDirectory() as directory:
        # Next to its stored result, a plan would have to fail as it did then.
        copy = shutil.copy(source, directory)
        _run(["replay", str(copy), f"--programs={os.fspath(cluster)}"], options)


def _run(arguments: list[str], options: Sequence[str]) -> None:
    __tracebackhide__ = True
    if isinstance(options, str):
        raise SquallError(f"options must be a list, such as {options.split()!r}")
    command = [_binary(), *arguments, *options]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT) as process:
        try:
            output = process.communicate()[0].decode(errors="replace").strip()
        except BaseException:
            process.terminate()
            try:
                process.communicate(timeout=_STOP_S)
            except subprocess.TimeoutExpired:
                process.kill()
            raise
    if process.returncode in _FAILING_CODES:
        raise AssertionError(_from_verdict(output))
    if process.returncode != 0:
        raise SquallError(f"squall {arguments[0]} exited with code {process.returncode}:\n{output}")
    print(output)


def _from_verdict(output: str) -> str:
    """Drops the progress lines, and begins with the first verdict, because pytest's summary shows only one line."""
    lines = [line for line in output.splitlines() if not line.startswith("diagnosing seed ")]
    first = next((index for index, line in enumerate(lines) if line.startswith(_VERDICTS)), 0)
    return "\n".join(lines[first:] + lines[:first])
