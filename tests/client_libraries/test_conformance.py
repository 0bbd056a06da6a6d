"""Sends the same requests to a client of each library, and expects the same responses."""

import json
import os
import re
import socket
import subprocess
import sys
import threading
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest

HERE = Path(__file__).resolve().parent
COMMANDS = {"python": [sys.executable, "-B", "client.py"], "javascript": ["node", "client.mjs"]}


class Handler(BaseHTTPRequestHandler):
    """Echoes the body, with the status that the path names. `/close` gets no response, and `/cut` half of one."""

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if self.path != "/close":
            is_cut = self.path == "/cut"
            self.send_response(200 if is_cut else int(self.path[1:]))
            self.send_header("Content-Length", str(len(body) + is_cut))
            self.end_headers()
            self.wfile.write(body)

    do_POST = do_GET


@pytest.fixture(scope="module")
def port():
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


@contextmanager
def client(language, port):
    environment = {**os.environ, "PYTHONPATH": str(HERE.parents[1] / "bindings/python")}
    command = [*COMMANDS[language], f"127.0.0.1:{port}"]
    with subprocess.Popen(command, cwd=HERE, env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as process:

        def ask(**request):
            process.stdin.write(json.dumps(request).encode() + b"\n")
            process.stdin.flush()
            return json.loads(process.stdout.readline())

        try:
            yield ask
        finally:
            process.kill()


@pytest.fixture(scope="module", params=COMMANDS)
def ask(request, port):
    with client(request.param, port) as ask:
        yield ask


def invoke(ask, function, **args):
    return ask(type="invoke", f=function, args=args)


def test_declarations(ask):
    declared = ask(type="declare")["value"]
    functions = {function.pop("f"): function for function in declared["functions"]}
    args = {"a": "unique", "b": {"integer": [1, 3]}, "c": {"result_of": "echo"}, "d": {"argument_of": ["echo", "value"]}}
    assert functions["generated"] == {"kind": "operation", "weight": 2, "read_only": False, "args": args}
    assert functions["echo"] == {"kind": "operation", "weight": 3, "read_only": True, "args": {"value": {"choice": ["x"]}}}
    assert functions["returns_false"] == {"kind": "invariant", "weight": 1}
    assert [functions[name]["within_s"] for name in ("nothing_echoed", "misspelled")] == [30, 5]
    assert declared["model"]
    assert ask(type="ping")["type"] == "ok"


def test_values_are_unchanged(ask):
    value = [2**127 + 1, -(2**53) - 1, 1701000000.1460001, 1e20, -0.0, 5e-324, f'"{2**70}\\', "é\u2028😀", {"a": None}]
    assert repr(invoke(ask, "echo", value=value)["value"]) == repr(value)


@pytest.mark.parametrize(
    ("requests", "outcome"),
    [
        ("POST /418", "ok"),
        ("POST /201", "ok"),
        ("POST /302", "info"),
        ("POST /303", "info"),
        ("POST /307", "fail"),
        ("POST /408", "info"),
        ("POST /429", "info"),
        ("POST /409", "rejected"),
        ("GET /200, POST /409", "rejected"),
        ("POST /200, POST /409", "info"),
        ("POST /200, GET /503", "info"),
        ("POST /418, GET /503", "fail"),
        ("POST /503", "info"),
        ("POST /close", "info"),
        ("POST /cut", "info"),
        ("GET /close", "fail"),
        ("GET /cut", "fail"),
    ],
)
def test_http_outcomes_and_reconnection(ask, requests, outcome):
    before = invoke(ask, "send", requests=[])["value"]
    response = invoke(ask, "send", requests=[request.split() for request in requests.split(", ")])
    assert response["type"] == outcome
    is_error = outcome in ("fail", "info")
    assert invoke(ask, "send", requests=[])["value"] == before + is_error
    assert not is_error or response["reconnects"]


@pytest.mark.parametrize("language", COMMANDS)
def test_a_refused_connection_is_a_failure(language):
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        with client(language, closed.getsockname()[1]) as ask:
            assert invoke(ask, "send", requests=[["POST", "/200"]])["type"] == "fail"


@pytest.mark.parametrize(
    ("how", "outcome", "error"),
    [
        ("fail", "rejected", r"^client\.\w+:\d+: Fail: sold out"),
        ("outage", "info", "gone"),
        ("truncated", "info", "JSON"),
        ("typo", "mistake", r"^client\.\w+:\d+: .*pots"),
        ("nan", "mistake", "not JSON"),
        ("response", "mistake", r"^client\.\w+:\d+: misbehave returned a value that is not JSON"),
    ],
)
def test_errors(ask, how, outcome, error):
    response = invoke(ask, "misbehave", how=how)
    assert response["type"] == outcome
    assert re.search(error, response["error"])


@pytest.mark.parametrize(
    ("function", "echo", "outcome", "error"),
    [
        ("nothing_echoed", "info", "ok", ""),
        ("nothing_echoed", "ok", "violation", r"^client\.\w+:\d+: assert.*echoed.*9000001"),
        ("misspelled", "ok", "mistake", "there is no operation 'ecko'"),
        ("ignores_outcome", "info", "mistake", "has no result"),
        ("returns_false", "ok", "mistake", "a check must use assert"),
    ],
)
def test_checks(ask, function, echo, outcome, error):
    history = [{"f": "echo", "args": {}, "outcome": echo, "result": 9000001, "process": 0}]
    response = ask(type="invoke", f=function, args={}, history=history)
    assert response["type"] == outcome
    assert re.search(error, response.get("error", ""))


def test_model(ask):
    call = {"input": {"f": "echo", "value": {"value": "x"}}, "process": 0}
    assert ask(init=True)["states"] == ["0"]
    assert ask(key=call) == {"key": "x", "read_only": True}
    assert ask(state="0", **call) == ask(state="0", output={"value": 0}, **call) == {"states": ["1"]}
    assert ask(state="1", output={"value": 0}, **call) == {"states": [], "why": "it is 1"}


def test_functions_of_built_in_workloads(ask):
    assert ask(type="invoke", f="cas", key="/200", value=[1, 2]) == {"type": "ok", "value": False}
    assert ask(type="invoke", f="cas", key="/409", value=[1, 2])["type"] == "fail"
    assert ask(type="invoke", f="cas", key="/503", value=[1, 2])["type"] == "info"
    assert ask(type="invoke", f="read_list", key="/200", value=None)["type"] == "fail"
    assert 'workload = "application"' in ask(type="invoke", f="append", key="k", value=1)["error"]


def test_promises(port):
    expected = {"fetch": "info", "parallel": "info", "unawaited request": "mistake", "unawaited assertion": "mistake"}
    with client("javascript", port) as ask:
        assert {how: invoke(ask, "misbehave", how=how)["type"] for how in expected} == expected
