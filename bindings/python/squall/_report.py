"""Writes the HTML report of a checked history."""

from __future__ import annotations

import os
import re
import tempfile
from pathlib import Path
from typing import Any

from . import _command
from ._history import Annotation


def new_path() -> Path:
    """Creates an empty file named after the current test, in SQUALL_RESULTS or else in the temporary directory."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "history").split("::")[-1].split(" ")[0]
    directory = os.environ.get("SQUALL_RESULTS") or None
    if directory:
        os.makedirs(directory, exist_ok=True)
    prefix = f"squall-{re.sub('[^A-Za-z0-9_]', '-', test)[:60]}-"
    descriptor, path = tempfile.mkstemp(".html", prefix, directory)
    os.close(descriptor)
    return Path(path)


def page(model: str, answer: dict[str, Any], lines: list[dict[str, Any]], annotations: list[Annotation]) -> str:
    """Renders the HTML report for the check response `answer` and the operations in `lines`."""
    for order in answer["orders"]:
        for step, position in enumerate(order["operations"], 1):
            lines[position]["details"] = f"step {step} of the legal order of its key"
    task = {name: answer[name] for name in ("check", "verdict", "reason")}
    task.update(
        model=model,
        violations=[violation["evidence"] for violation in answer["violations"]],
        annotations=[_annotation(annotation) for annotation in annotations],
        has_nanoseconds=True,
    )
    return str(_command.request({"draw": task}, lines)["page"])


def _annotation(annotation: Annotation) -> dict[str, Any]:
    return {
        "tag": str(annotation.tag),
        "start": annotation.start_ns,
        "end": annotation.end_ns,
        "text": str(annotation.text),
        "details": str(annotation.details),
        "background_color": str(annotation.color),
    }
