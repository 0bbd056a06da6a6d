"""Writes the HTML report of a checked history."""

from __future__ import annotations

import os
import re
import sys
import tempfile
import traceback
from contextlib import suppress
from pathlib import Path
from typing import Any

from . import _command
from ._entry import Annotation

_hypothesis_paths: dict[tuple[object, ...], Path] = {}


def default_path(verdict: str) -> Path:
    """Returns a new file, except that the examples of a Hypothesis test share one. The smallest example runs last."""
    is_in_hypothesis = getattr(sys.modules.get("hypothesis"), "currently_in_test_context", lambda: False)
    if not is_in_hypothesis():
        return _new_path()
    # Hypothesis reports failures at different places separately, so each needs its own report.
    callers = []
    for frame, line in traceback.walk_stack(sys._getframe()):
        if frame.f_globals.get("__name__", "").startswith("hypothesis."):
            break
        callers.append((frame.f_code.co_filename, line))
    failure = (os.environ.get("PYTEST_CURRENT_TEST"), os.environ.get("SQUALL_RESULTS"), verdict, *callers)
    if failure not in _hypothesis_paths or not _hypothesis_paths[failure].exists():
        _hypothesis_paths[failure] = _new_path()
    return _hypothesis_paths[failure]


def _new_path() -> Path:
    """Creates an empty file named after the current test, in SQUALL_RESULTS or else in the temporary directory."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "history").split("::")[-1].split(" ")[0]
    directory = os.environ.get("SQUALL_RESULTS") or None
    if directory and not os.path.isdir(directory):
        os.makedirs(directory, exist_ok=True)
        with suppress(FileExistsError), open(Path(directory, ".gitignore"), "x", encoding="utf-8") as ignored:
            ignored.write("*\n")
    prefix = f"squall-{re.sub('[^A-Za-z0-9_]', '-', test)[:60]}-"
    descriptor, path = tempfile.mkstemp(".html", prefix, directory)
    os.close(descriptor)
    return Path(path)


def write(
    path: Path, model: str, answer: dict[str, Any], lines: list[dict[str, Any]], annotations: list[Annotation], origin_ns: int
) -> None:
    """Writes the HTML report for the check response `answer` and the operations in `lines`. It replaces only a report."""
    for order in answer["orders"]:
        for step, position in enumerate(order["operations"], 1):
            lines[position]["details"] = f"step {step} of the legal order of its key"
    task = {name: answer[name] for name in ("check", "verdict", "reason")}
    task.update(
        model=model,
        violations=[violation["evidence"] for violation in answer["violations"]],
        annotations=[_annotation(annotation, origin_ns) for annotation in annotations],
        has_nanoseconds=True,
    )
    _command.request({"draw": task}, lines, options=[f"--report={path}"])


def _annotation(annotation: Annotation, origin_ns: int) -> dict[str, Any]:
    assert annotation.end_ns is not None
    return {
        "tag": annotation.tag,
        "start": annotation.start_ns - origin_ns,
        "end": annotation.end_ns - origin_ns,
        "text": annotation.text,
        "details": annotation.details,
        "background_color": annotation.color,
    }
