"""An etcd client for lists, versions, watches and leases."""

import sys
from binascii import a2b_base64 as decode
from collections.abc import Iterator
from typing import Any

from etcd_api import answers, batches, call, encode
from squall_client import WatchClient

HOST = sys.argv[1]


def watch_request(key: str, after: int) -> object:
    return {"create_request": {"key": encode(key), "start_revision": after + 1}}


def events(results: list[Any]) -> Any:
    """Returns the events in a watch's results, or the last compacted revision. A removal has no value."""
    for result in results:
        if "compact_revision" in result:
            return int(result["compact_revision"]) - 1
    entries = [event["kv"] for result in results for event in result.get("events", [])]
    return [[entry["mod_revision"], decode(entry["value"]) if "value" in entry else None] for entry in entries]


class Etcd(WatchClient):
    def append(self, key: str, element: int) -> None:
        self.put(f"{key}/{element}", element)

    def read_list(self, key: str) -> list[bytes]:
        """Each element is a key, whose version counts how many times etcd applied the write."""
        found = call(HOST, "kv/range", key=encode(f"{key}/"), range_end=encode(f"{key}0")).get("kvs", [])
        found.sort(key=lambda item: int(item["create_revision"]))
        return [decode(item["value"]) for item in found for _ in range(int(item["version"]))]

    def put(self, key: str, value: object) -> Any:
        return call(HOST, "kv/put", key=encode(key), value=encode(value))["header"]["revision"]

    def get(self, key: str) -> Any:
        found = call(HOST, "kv/range", key=encode(key)).get("kvs")
        return found and [decode(found[0]["value"]), found[0]["mod_revision"]]

    def remove(self, key: str) -> tuple[bool, str]:
        answer = call(HOST, "kv/deleterange", key=encode(key))
        return "deleted" in answer, answer["header"]["revision"]

    def watch(self, key: str, after: int) -> Any:
        stream = answers(HOST, "watch", 0.4, watch_request(key, after))
        next(stream)  # Skip the watch confirmation.
        try:
            return events([next(stream)["result"]])
        except TimeoutError:
            return []

    def open_watch(self, key: str, after: int) -> Iterator[Any]:
        for batch in batches(HOST, "watch", 0.1, watch_request(key, after)):
            yield events([answer["result"] for answer in batch])

    def acquire(self, key: str, holder: int, seconds: int) -> Any:
        call(HOST, "lease/grant", ID=holder, TTL=seconds)
        is_free = {"key": encode(key), "target": "CREATE", "create_revision": 0}
        answer = call(HOST, "kv/txn", compare=[is_free], success=[{"request_put": {"key": encode(key), "lease": holder}}])
        return "succeeded" in answer and answer["header"]["revision"]

    def renew(self, key: str, holder: int, seconds: int) -> bool:
        return "TTL" in call(HOST, "lease/keepalive", ID=holder)["result"]

    def release(self, key: str, holder: int) -> None:
        call(HOST, "lease/revoke", ID=holder)


Etcd().serve()
