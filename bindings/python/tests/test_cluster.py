"""Tests `soak` and `replay` against a small application."""

import re
import subprocess
from pathlib import Path

import pytest
import squall
from squall._command import _binary

SHOP = Path(__file__).resolve().parents[3] / "tests/machines/shop.py"
CLIENT = """
from squall_client import *
class Shop(HttpClient):
    @operation
    def ticket(self):
        return self.post("/ticket").json()
    @final_check(within_s=0)
    def distinct(self, history):
        assert len({call.result for call in history.ok()}) == len(history.ok())
Shop("n1").serve()
"""
OPTIONS = ["--nemesis=none", "--duration=2s", "--ops=32", "--shrink=0s"]


def cluster(directory, bug):
    (directory / "client.py").write_text(CLIENT)
    path = directory / "my cluster.toml"
    path.write_text(f"""
        nodes = 1
        port = 80
        workload = "application"
        command = "python3 -S '{SHOP}' api {bug}"
        client = {{ kind = "command", command = "python3 -S client.py" }}""")
    return path


def test_a_soak_fails_with_its_report_and_the_replay_passes_after_the_fix(tmp_path):
    if subprocess.run([_binary(), "doctor"], capture_output=True, check=False).returncode:
        pytest.skip("this machine cannot simulate servers")
    with pytest.raises(AssertionError, match="final check distinct failed") as failure:
        squall.soak(cluster(tmp_path, "racy"), seeds=range(1), options=OPTIONS)
    report = Path(re.search(r"report: +(.*\.html)", str(failure.value))[1])
    assert report.is_file()
    with pytest.raises(AssertionError, match="(?s)final check distinct failed.*report.html"):
        squall.replay(report.parent, cluster(tmp_path, "racy"))
    squall.replay(report.with_name("plan.json"), cluster(tmp_path, "none"))


@pytest.mark.parametrize(
    ("arguments", "message"),
    [({}, "missing.toml"), ({"seeds": 5}, "range"), ({"options": "--jobs 1"}, "must be a list")],
)
def test_a_soak_that_cannot_run_is_an_error(arguments, message):
    with pytest.raises(squall.SquallError, match=message):
        squall.soak("missing.toml", **arguments)
