"""An append-only temporary file through which the copies of a history exchange records.

Each record is one line, appended with one system call, so writers need no lock and may be killed at any time.
Each unpickled copy has its own hard link to the file, which therefore exists for as long as any of them does.
"""

from __future__ import annotations

import base64
import os
import stat
import tempfile
import uuid
from collections.abc import Iterator
from contextlib import suppress
from multiprocessing.util import Finalize, register_after_fork
from pathlib import Path

from ._errors import SquallError

_REMEDY = "set TMPDIR to a writable local directory that has free space and is not cleaned during the test"


class _Link:
    """A unique file name. Its process removes it when it drops this object or exits."""

    def __init__(self, original: Path | None = None) -> None:
        directory = original.parent if original else Path(tempfile.gettempdir())
        self.path = directory / f"squall-{os.getpid()}-{uuid.uuid4().hex}.journal"
        self._is_first = original is None
        self._pid = os.getpid()
        self._schedule_removal()
        # A new `Process` discards all finalizers after it has unpickled its arguments.
        register_after_fork(self, _Link._schedule_removal)

    def _schedule_removal(self) -> None:
        if self._pid != os.getpid():
            return
        # Unlike `weakref.finalize`, this runs when a worker process exits, and does not run in forked children.
        # The negative priority delays it until the children have been joined.
        Finalize(self, _remove, (self.path, self._is_first), exitpriority=-1)


def _remove(path: Path, is_first: bool) -> None:
    """Removes a link. The first one takes along those of killed processes, such as the workers of `with Pool()`."""
    with suppress(OSError):
        if is_first and os.name == "posix" and path.stat().st_nlink > 1:
            for other in path.parent.glob("squall-*-*.journal"):
                with suppress(OSError):
                    if other.samefile(path) and _has_exited(int(other.name.split("-")[1])):
                        other.unlink()
        path.unlink()


def _has_exited(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


#: Links that forked children may be using, which are kept until this process exits.
_inherited_links: set[_Link] = set()


class Journal:
    """One copy's view of the file, which is created at the first fork or pickling. It is not thread-safe."""

    def __init__(self) -> None:
        self._pid = os.getpid()
        self._link: _Link | None = None
        # The complete lines fetched so far, and how much of them `unread` has yielded.
        self._lines = bytearray()
        self._read_bytes = 0
        #: True if records no longer reach the history that this one was copied from.
        self.is_detached = False

    @property
    def is_inherited(self) -> bool:
        """True in a forked child."""
        return self._pid != os.getpid()

    @property
    def is_shared(self) -> bool:
        """True if other copies may exist."""
        return self._link is not None or self.is_inherited

    def share(self) -> _Link:
        """Creates the file, unless it exists."""
        if self._link is None:
            link = _Link()
            link.path.touch(0o600, exist_ok=False)
            link.path.write_bytes(self._lines)
            self._link = link
        return self._link

    def prepare_fork(self) -> None:
        """Creates the file for a child. A fork hook cannot raise, so `append` reports a failure in the child."""
        with suppress(OSError):
            _inherited_links.add(self.share())

    def append(self, record: bytes) -> None:
        """Makes a record visible to all copies."""
        if self._link is None:
            raise SquallError(f"cannot share the history with the parent process; {_REMEDY}")
        # The marker is not valid Base64, so a torn line cannot swallow the next one unnoticed.
        line = b">" + base64.b64encode(record) + b"\n"
        try:
            with open(os.open(self._link.path, os.O_WRONLY | os.O_APPEND), "ab", buffering=0) as file:
                if file.write(line) != len(line):
                    raise OSError("incomplete write")
        except FileNotFoundError:
            # Either this process has outlived its parent, or `_fetch` reports the loss to the link's owner.
            self._lines += line
            self.is_detached = True
        except OSError as error:
            # A read-only file tells the other copies that a record is missing, even if the disk is full.
            with suppress(OSError):
                self._link.path.chmod(stat.S_IRUSR)
            raise SquallError(f"cannot record to {self._link.path} ({error}); {_REMEDY}") from error

    def unread(self) -> Iterator[bytes]:
        """Yields the new records of all copies. If the caller raises, the next call yields the same record again."""
        self._fetch()
        while self._read_bytes < len(self._lines):
            end = self._lines.index(b"\n", self._read_bytes)
            line = self._lines[self._read_bytes + 1 : end]
            if b">" in line:
                raise SquallError("a process was killed while it was writing to the history; run the test again")
            yield base64.b64decode(line)
            self._read_bytes = end + 1

    def _fetch(self) -> None:
        if self._link is None:
            return
        try:
            with self._link.path.open("rb") as file:
                status = os.fstat(file.fileno())
                if not status.st_mode & stat.S_IWUSR:
                    raise OSError("a process could not write to it")
                # Records are unpickled, so they must not come from someone who has reused an expired name.
                if os.name == "posix" and status.st_uid != os.geteuid():
                    raise OSError("it belongs to another user")
                file.seek(len(self._lines))
                added = file.read()
        except OSError as error:
            if isinstance(error, FileNotFoundError) and self.is_inherited:
                return
            raise SquallError(f"operations may be missing from {self._link.path} ({error}); {_REMEDY}") from error
        self._lines += added[: added.rfind(b"\n") + 1]

    def export(self) -> tuple[str, bytes, bool]:
        """Returns the arguments of `attach` for a new copy."""
        self._fetch()
        return str(self.share().path), bytes(self._lines), self.is_detached

    def attach(self, path: str, lines: bytes, is_detached: bool) -> None:
        """Joins an exported journal. If that is unreachable, this one continues from `lines` independently."""
        self._lines = bytearray(lines)
        link = _Link(Path(path))
        try:
            os.link(path, link.path)
        except OSError:
            # Raising while a `Pool` worker unpickles its task would make the pool hang.
            self.is_detached = True
        else:
            self._link, self.is_detached = link, is_detached
