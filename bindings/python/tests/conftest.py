"""Keeps the files that tests write out of the source tree."""

import os
import tempfile

import pytest

_hypothesis_storage = tempfile.TemporaryDirectory()
os.environ["HYPOTHESIS_STORAGE_DIRECTORY"] = _hypothesis_storage.name


def pytest_unconfigure():
    _hypothesis_storage.cleanup()


@pytest.fixture(autouse=True)
def results(tmp_path, monkeypatch):
    monkeypatch.setenv("SQUALL_RESULTS", str(tmp_path))
