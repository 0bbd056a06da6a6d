"""Lists in etcd: each element is a key, and its version says how often etcd has applied its write."""

import sys
from binascii import a2b_base64

from etcd_api import call, encode
from squall_client import Client

HOST = sys.argv[1]


class Lists(Client):
    def append(self, key: str, element: int) -> None:
        call(HOST, "kv/put", key=encode(f"{key}/{element}"), value=encode(element))

    def read_list(self, key: str) -> list[int]:
        found = call(HOST, "kv/range", key=encode(f"{key}/"), range_end=encode(f"{key}0")).get("kvs", [])
        found.sort(key=lambda item: int(item["create_revision"]))
        return [int(a2b_base64(item["value"])) for item in found for _ in range(int(item["version"]))]


Lists().serve()
