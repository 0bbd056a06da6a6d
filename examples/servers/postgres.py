"""Stores lists in PostgreSQL. The argument is the operation's target node."""

import sys
from functools import cache
from typing import Any

import psycopg2
from squall_client import SqlClient


class Postgres(SqlClient):
    def connect(self) -> None:
        self.open = cache(lambda host: psycopg2.connect(host=host, dbname="postgres", sslmode="disable", gssencmode="disable"))

    def txn(self, steps: list[list[Any]]) -> list[list[Any]]:
        # A standby cannot run serializable transactions, but a single read does not need one.
        self.connection = self.open(sys.argv[1] if [step[0] for step in steps] == ["r"] else "n1")
        return super().txn(steps)

    def append(self, key: str, element: int) -> None:
        self.sql("insert into lists values (%s, %s) on conflict (key) do update set elements = lists.elements || excluded.elements", key, [element])

    def read_list(self, key: str) -> list[int]:
        return self.sql("select unnest(elements) from lists where key = %s", key)


Postgres().serve()
