"""Timestamps that can be compared between the processes of one machine."""

from __future__ import annotations

import functools
import os
import platform
import sys
import time
from pathlib import Path


class Clock:
    """Measures nanoseconds since a history began."""

    def __init__(self) -> None:
        #: Timestamps are comparable only if their clocks have the same source.
        self.source = _source(os.getpid())
        self.origin_ns = time.perf_counter_ns()
        self._last_ns = -1

    def is_local(self) -> bool:
        """Returns true if this process can read the clock."""
        return self.source == _source(os.getpid())

    def now_ns(self) -> int:
        """Returns strictly increasing timestamps, even if the system clock is coarse."""
        self._last_ns = max(self._last_ns + 1, time.perf_counter_ns() - self.origin_ns)
        return self._last_ns


@functools.lru_cache(maxsize=1)
def _source(pid: int) -> str:
    if sys.platform in ("darwin", "win32") and sys.version_info < (3, 10):
        # In these versions, `perf_counter` has a different origin in each process.
        return f"process {pid} on {platform.node()}"
    try:
        return f"{platform.node()}, boot {Path('/proc/sys/kernel/random/boot_id').read_text().strip()}"
    except OSError:
        return platform.node()
