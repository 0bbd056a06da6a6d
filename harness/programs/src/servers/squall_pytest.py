"""A plugin that makes pytest a client program of the application workload, in which each test is an operation.

Fixtures of a wider scope outlast a test, as they do in an ordinary run. A failure discards them, because a fault may have broken one.
"""

from __future__ import annotations

import json
import os
import re
import sys
from typing import Any

import pytest

# A pytest that a test starts must not load this plugin.
os.environ.pop("PYTEST_PLUGINS", None)
REQUESTS, RESPONSES = os.fdopen(3), os.fdopen(4, "w", buffering=1)
NAME_CHARS_MAX = 150

collection_errors: list[str] = []
reports: list[pytest.TestReport] = []


@pytest.hookimpl(tryfirst=True)  # type: ignore[untyped-decorator]
def pytest_cmdline_main(config: pytest.Config) -> None:
    """Turns off pytest-xdist, because Squall runs several interpreters itself, and --maxfail, because faults fail tests."""
    if hasattr(config.option, "numprocesses"):
        config.option.numprocesses, config.option.dist = 0, "no"
    config.option.maxfail = 0


def pytest_collectreport(report: pytest.CollectReport) -> None:
    if report.failed:
        collection_errors.append(f"{report.nodeid}: {report.longreprtext[-1500:]}")


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    reports.append(report)


@pytest.hookimpl(tryfirst=True)  # type: ignore[untyped-decorator]
def pytest_runtestloop(session: pytest.Session) -> bool:
    tests = by_name(session.items)
    for request in map(json.loads, REQUESTS):
        response: dict[str, Any] = {"type": "ok"}
        if collection_errors:
            response = {"type": "mistake", "error": collection_errors[0]}
        elif request["type"] == "declare":
            response["value"] = {"functions": [{"f": name, "kind": "operation"} for name in tests]}
        elif request["type"] == "invoke":
            response = run(tests[request["f"]])
        print(json.dumps(response), file=RESPONSES)
    return True


def by_name(items: list[pytest.Item]) -> dict[str, pytest.Item]:
    """Names each test by its id, as one word. A parameter may be random, so its position stands for it."""
    tests: dict[str, pytest.Item] = {}
    for item in items:
        function, has_parameters, _ = item.nodeid.partition("[")
        name = function = re.sub(r"\s", "_", function)[-NAME_CHARS_MAX:]
        position = 0
        while name in tests or (has_parameters and name == function):
            name, position = f"{function}[{position}]", position + 1
        tests[name] = item
    return tests


def run(item: pytest.Item) -> dict[str, Any]:
    # The next test is not known yet, so the fixtures of the previous one's module and class are only now torn down.
    tear_down(item.session, item)
    item._report_sections.clear()
    reports.clear()
    parent: Any = item.parent
    try:
        item.ihook.pytest_runtest_protocol(item=item, nextitem=parent)
    except pytest.exit.Exception as stop:
        tear_down(item.session, None)
        return {"type": "violation", "error": f"pytest.exit: {stop.msg}"}
    # A plugin may repeat a failed attempt. Under faults that hides a bug, so Squall decides whether it counts.
    repeated = [report for report in reports if str(report.outcome) == "rerun"]
    if all(report.passed for report in reports if report not in repeated):
        return {"type": "ok", "value": describe(repeated[0]) if repeated else None}
    tear_down(item.session, None)
    for report in reports:
        if report.failed:
            print(report.longreprtext, file=sys.__stderr__, flush=True)
            return {"type": "violation", "error": describe(report)}
    return {"type": "rejected", "error": "skipped"}


def tear_down(session: pytest.Session, next_item: pytest.Item | None) -> None:
    try:
        session._setupstate.teardown_exact(next_item)
    except (Exception, pytest.fail.Exception) as error:  # noqa: BLE001 - the error belongs to no test
        print(f"a fixture's teardown failed: {error!r}", file=sys.__stderr__, flush=True)


def describe(report: pytest.TestReport) -> str:
    """Returns the place and the message of a failure, such as `test_shop.py:12: assert 2 == 1`."""
    crash = getattr(report.longrepr, "reprcrash", None)
    if crash is None:
        return " ".join(report.longreprtext[-1000:].split())
    # The exception may come from a library, such as the assertions of unittest.
    file = os.path.basename(report.location[0])
    entries = getattr(getattr(report.longrepr, "reprtraceback", None), "reprentries", [])
    places = [getattr(entry, "reprfileloc", None) for entry in entries]
    place = next((own for own in reversed(places) if own and os.path.basename(own.path) == file), crash)
    return " ".join(f"{os.path.basename(place.path)}:{place.lineno}: {crash.message}".split())
