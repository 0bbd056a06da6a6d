"""Tests the module with generated inputs."""

import pytest
import squall
from histories import recorded
from hypothesis import given, settings
from hypothesis import strategies as st

SETTINGS = settings(deadline=None, database=None, derandomize=True, max_examples=60)
VALUES = st.integers() | st.text() | st.floats(allow_nan=False) | st.uuids()


@pytest.mark.parametrize(("model", "update"), [("append", "append"), ("set", "add")])
@SETTINGS
@given(st.lists(VALUES, unique=True))
def test_a_correct_collection_passes(model, update, elements):
    operations = []
    for count, element in enumerate(elements, 1):
        operations += [(update, "x", element), ("read", "x", None, elements[:count])]
    squall.check(recorded(*operations), model, allow_vacuous=True)


@pytest.mark.parametrize(("report", "count"), [(None, 1), (False, 0)])
def test_shrinking_leaves_at_most_one_report(tmp_path, report, count):
    @SETTINGS
    @given(st.integers(0, 1000))
    def truncates(value):
        squall.check(recorded(("write", "x", value), ("read", "x", None, value % 16)), "register", report=report)

    with pytest.raises(squall.InvalidHistory, match="read x -> 0"):
        truncates()
    assert len(list(tmp_path.iterdir())) == count
