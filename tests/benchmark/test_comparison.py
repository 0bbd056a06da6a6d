"""Tests when the comparison with a baseline fails, and what it says."""

import random
from dataclasses import replace

import pytest
from comparison import Result, compare, read_results
from servers import BENCHMARK, read_bugs

BASELINE = read_results(BENCHMARK / "baseline.tsv")
FEWER = "the search finds clearly fewer bugs than the baseline"
LONGER = "the search takes clearly longer than the baseline"


def missed(result):
    return replace(result, failed_seed=None, cpu_s=60)


def slowed(factor):
    return [replace(result, cpu_s=result.cpu_s * factor).within(60) if result.is_found else result for result in BASELINE]


def test_the_baseline_has_three_ranges_of_every_bug():
    expected = [(bug.cluster.name, bug.name, first_seed) for first_seed in (0, 1000, 2000) for bug in read_bugs()]
    assert [result.soak for result in BASELINE] == expected


def test_the_same_or_a_faster_search_passes():
    assert compare(BASELINE, BASELINE).failures == []
    assert compare(slowed(0.5), BASELINE).failures == []


def test_a_slower_search_fails():
    assert LONGER in compare(slowed(1.5), BASELINE).failures


def test_losing_two_bugs_in_every_range_fails_and_names_them():
    always = [one for one in BASELINE if all(other.is_found for other in BASELINE if other.soak[:2] == one.soak[:2])]
    lost = [result.soak[:2] for result in always[:2]]
    comparison = compare([missed(result) if result.soak[:2] in lost else result for result in BASELINE], BASELINE)
    assert FEWER in comparison.failures
    assert sorted(comparison.lines[:2]) == sorted(f"lost: {bug} of {cluster}, found in 0 of 3 ranges instead of 3" for cluster, bug in lost)


def test_one_bug_that_a_much_longer_search_misses_fails():
    before = [Result("a.toml", "bug", first_seed, 1, cpu_s) for first_seed, cpu_s in [(0, 5), (1000, 30), (2000, 10)]]
    now = [missed(result) for result in before]
    assert compare(now[:1], before).failures == []
    assert compare(now[:2], before).failures == ["120 s do not find bug of a.toml, and the baseline needs at most 30"]
    assert compare([*now[:2], before[2]], before).failures == []


def test_a_gained_bug_is_named():
    before, now = Result("a.toml", "bug", 0, None, 60), Result("a.toml", "bug", 0, 7, 5)
    assert compare([now], [before]).lines[0] == "gained: bug of a.toml, found in 1 of 1 ranges instead of 0"


def test_other_seeds_of_the_same_search_seldom_fail():
    draw, failed = random.Random(1), 0
    later_ranges = [[result for result in BASELINE if result.first_seed == first] for first in (1000, 2000)]
    for _ in range(20):
        pairs = [draw.sample([replace(result, first_seed=0) for result in pair], 2) for pair in zip(*later_ranges)]
        failed += bool({FEWER, LONGER} & set(compare(*zip(*pairs)).failures))
    assert failed <= 3


def test_a_shorter_limit_loses_no_bug():
    comparison = compare([result.within(10) for result in BASELINE], BASELINE)
    assert comparison.failures == [] and not any(line.startswith("lost") for line in comparison.lines)


def test_a_comparison_of_nothing_fails():
    assert compare([Result("a.toml", "new", 0, 1, 1)], BASELINE).failures


def test_a_bad_row_is_an_error_with_its_line(tmp_path):
    (tmp_path / "old.tsv").write_text("cluster\tbug\tmedian\na.toml\tbug\t3\n")
    with pytest.raises(SystemExit, match="old.tsv:2: expected the output of run.py"):
        read_results(tmp_path / "old.tsv")
