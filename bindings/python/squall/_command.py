"""Runs `squall binding` for one request. bindings/README.md describes the protocol."""

from __future__ import annotations

import functools
import json
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterable
from contextlib import suppress
from importlib import metadata
from typing import Any, Callable

from ._errors import SquallError

PROTOCOL = 2

_encode = json.JSONEncoder(separators=(",", ":"), allow_nan=False, ensure_ascii=False).encode


def _line(message: Any) -> bytes:
    # A lone surrogate is sent as its literal six-character escape sequence.
    text = _encode(message)
    try:
        return text.encode() + b"\n"
    except UnicodeEncodeError:
        return "".join(f"\\\\u{ord(it):x}" if "\ud800" <= it <= "\udfff" else it for it in text).encode() + b"\n"


@functools.lru_cache(maxsize=1)
def _installed_binary() -> str | None:
    """Returns the path of the binary in this module's wheel, even if the virtual environment is not activated."""
    with suppress(metadata.PackageNotFoundError):
        for file in metadata.files("squall") or []:
            if file.name in ("squall", "squall.exe"):
                return str(file.locate())
    return None


def _binary() -> str:
    named = os.environ.get("SQUALL_BINARY")
    for name in [named] if named else [_installed_binary(), "squall"]:
        path = shutil.which(name) if name else None
        if path:
            return path
    raise SquallError(
        f"the command {named or 'squall'} was not found; install Squall's wheel, which includes it, "
        "or set SQUALL_BINARY to its path"
    )


def request(
    task: dict[str, Any],
    operations: Iterable[dict[str, Any]],
    answer_question: Callable[[dict[str, Any]], dict[str, Any]] | None = None,
    options: Iterable[str] = (),
) -> Any:
    """Sends a request and returns the response. The child process is terminated before this returns or raises."""
    binary, body = _binary(), b"".join(map(_line, operations))
    header = _line({"protocol": PROTOCOL, "bytes": len(body), "task": task})
    with tempfile.TemporaryFile() as errors:
        process = subprocess.Popen([binary, "binding", *options], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors)
        assert process.stdin and process.stdout
        try:
            _send(process, header + body)
            for line in process.stdout:
                message = json.loads(line.decode())
                if "answer" in message:
                    return message["answer"]
                if "error" in message:
                    raise SquallError(message["error"])
                if answer_question and "violated" not in message:
                    _send(process, _line(answer_question(message)))
            process.wait()
        finally:
            process.kill()
            process.wait()
            process.stdout.close()
            with suppress(OSError):
                process.stdin.close()
        errors.seek(0)
        raise SquallError(
            f"{binary} exited with code {process.returncode} without responding; it must be from the same release as this "
            f"module:\n{errors.read().decode(errors='replace')}"
        )


def _send(process: subprocess.Popen[bytes], data: bytes) -> None:
    assert process.stdin
    # Ignore write errors: if the process has exited, its output explains why.
    with suppress(OSError):
        process.stdin.write(data)
        process.stdin.flush()
