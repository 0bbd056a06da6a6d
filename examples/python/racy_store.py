"""A list store with a planted bug: an append reads and writes without a lock."""

import time


class Store:
    def __init__(self) -> None:
        self._lists: dict[str, list[int]] = {}

    def get(self, key: str) -> list[int]:
        return self._lists.get(key, [])

    def append(self, key: str, element: int) -> None:
        longer = [*self.get(key), element]
        time.sleep(0.002)  # simulates a disk write
        self._lists[key] = longer
