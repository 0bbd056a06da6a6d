"""Distinguishes failed assertions, mistakes in the user's files and errors of the application, and describes them."""

from __future__ import annotations

import os
import sys
from types import FrameType, TracebackType

# Python raises these by itself for faulty code. Libraries report outages with other types, or with subclasses.
_MISTAKES = (
    ArithmeticError,
    AttributeError,
    ImportError,
    LookupError,
    NameError,
    RecursionError,
    StopIteration,
    TypeError,
    ValueError,
)
_VALUE_CHARS_MAX = 200
_PACKAGE = os.path.dirname(__file__)


def is_assertion(error: Exception) -> bool:
    """Returns true for an assertion of the user or of a test library, but not for a library's internal one."""
    frame = _calls(error)[-1].tb_frame
    is_test_helper = "__unittest" in frame.f_globals or "__tracebackhide__" in frame.f_locals
    return isinstance(error, AssertionError) and (_is_own(frame) or is_test_helper)


def is_mistake(error: Exception) -> bool:
    frame = _calls(error)[-1].tb_frame
    is_programming_error = isinstance(error, _MISTAKES) and type(error).__module__ == "builtins"
    return is_programming_error and (_is_own(frame) or os.path.dirname(frame.f_code.co_filename) == _PACKAGE)


def describe_error(error: Exception) -> str:
    """Returns the last line of the user's files that ran, and the exception."""
    own = _own_calls(error)
    place = f"{_place(own[-1])}: " if own else ""
    return " ".join(f"{place}{type(error).__name__}: {error}".split())[: 2 * _VALUE_CHARS_MAX]


def describe_assertion(error: Exception) -> str:
    """Returns an assertion's place and source, followed by its message or else by the values of its variables."""
    import ast
    import linecache

    call = _own_calls(error)[-1]
    tree = ast.parse("".join(linecache.getlines(call.tb_frame.f_code.co_filename)))
    for node in ast.walk(tree):
        if isinstance(node, ast.Assert) and node.lineno <= call.tb_lineno <= (node.end_lineno or 0):
            names = {name.id for name in ast.walk(node.test) if isinstance(name, ast.Name)} - {"self", "history"}
            values = [f"{name} = {_short(repr(value))}" for name, value in call.tb_frame.f_locals.items() if name in names]
            details = _short(str(error)) or ", ".join(values)
            return f"{_place(call)}: assert {ast.unparse(node.test)}" + (f" ({details})" if details else "")
    return describe_error(error)


def _short(text: str) -> str:
    return text if len(text) <= _VALUE_CHARS_MAX else text[:_VALUE_CHARS_MAX] + "…"


def _place(call: TracebackType) -> str:
    return f"{os.path.basename(call.tb_frame.f_code.co_filename)}:{call.tb_lineno}"


def _calls(error: Exception) -> list[TracebackType]:
    """Returns the calls through which an exception passed, innermost last."""
    calls, call = [], error.__traceback__
    while call:
        calls.append(call)
        call = call.tb_next
    return calls


def _own_calls(error: Exception) -> list[TracebackType]:
    return [call for call in _calls(error) if _is_own(call.tb_frame)]


def _is_own(frame: FrameType) -> bool:
    """Returns true for the user's code: anything but this package, the standard library and installed libraries."""
    path = frame.f_code.co_filename
    is_library = path.startswith((_PACKAGE, os.path.dirname(os.__file__), "<")) or "-packages/" in path
    return not is_library or frame.f_globals is vars(sys.modules["__main__"])
