"""Runs the shop's test from pytest."""

from pathlib import Path

import squall


def test_orders_are_paid_once() -> None:
    squall.soak("cluster.toml", seeds=range(20))


def test_the_double_payment_stays_fixed() -> None:
    [plan] = Path("tests/regressions").glob("*.json")
    squall.replay(plan, "cluster.toml")
