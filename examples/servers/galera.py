"""Stores lists in MariaDB as strings. The argument is the host."""

import sys
from typing import Any

import pymysql
from squall_client import SqlClient


class MariaDb(SqlClient):
    def connect(self) -> Any:
        return pymysql.connect(host=sys.argv[1], database="d")

    def append(self, key: str, element: int) -> None:
        self.sql("insert into lists values (%s, %s) on duplicate key update elements = concat(elements, ' ', values(elements))", key, element)

    def read_list(self, key: str) -> list[str]:
        return "".join(self.sql("select elements from lists where k = %s", key)).split()


MariaDb().serve()
