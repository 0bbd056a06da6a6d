"""Prints the states in which a real ext4 survives a power loss, one per line: a history, a tab, and the files.

The file system is on a loop device in the directory that is the only argument. A copy of the device stands for a power
loss, and mounting that copy replays its journal. Run this under `unshare --mount`, so that no mount outlives it.
"""

import ctypes
import itertools
import os
import random
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

CANNOT_MOUNT = 3
PAGE = 4096
# The flags of sync_file_range, which writes pages back and never commits the journal.
WAIT, WRITE_AND_WAIT = 1, 7
# The longest tick of the clock for file times. A write in the same tick as the last one does not dirty its inode.
TICK_S = 0.01

START = "create a; write a 0 x*6000; create b; write b 0 x*100; sync"
# Each step of a history writes its own letter in place of the question mark.
STEPS = [
    "create ?",
    "write a 0 ?*100",
    "write a 0 ?*6000",
    "write a 9000 ?*100",
    "append a ?*100",
    "append a ?*5000",
    "truncate a 12288",
    "allocate a 16384",
    "truncate a 5000",
    "truncate a 4096",
    "truncate a 0; write a 0 ?*5000; close a",
    "create ?; write ? 0 ?*5000; rename ? a",
    "rename b ?; create b",
    "fsync a",
    "fdatasync a",
    "fsync b",
    "fsync .",
]
# The power may fail after each of these steps. `begin` is an fsync that has written its pages, and not yet committed.
ENDINGS = [["writeback a 1", "writeback a 9", "fsync ."], ["writeback a 1", "fsync ."], ["begin a"]]
LONGER_HISTORIES = 200

libc = ctypes.CDLL(None, use_errno=True)


def histories() -> Iterator[list[str]]:
    """Yields every pair of steps, and a fixed sample of longer histories."""
    sample = random.Random(1)
    longer = (sample.choices(STEPS, k=sample.randint(3, 5)) for _ in range(LONGER_HISTORIES))
    for steps in itertools.chain(itertools.product(STEPS, repeat=2), longer):
        yield "; ".join(step.replace("?", letter) for step, letter in zip(steps, "pqrst")).split("; ")


@contextmanager
def mounted(device: Path) -> Iterator[Path]:
    directory = device.with_suffix(".mounted")
    directory.mkdir(exist_ok=True)
    # The periodic commit would only add the states of `fsync .` at random.
    if subprocess.run(["mount", "-t", "ext4", "-o", "loop,commit=600", device, directory], check=False).returncode != 0:
        sys.exit(CANNOT_MOUNT)
    try:
        yield directory
    finally:
        subprocess.run(["umount", directory], check=True)


def sync_file_range(file: int, length: int, flags: int) -> None:
    if libc.sync_file_range(file, ctypes.c_int64(0), ctypes.c_int64(length), flags) != 0:
        raise OSError(ctypes.get_errno(), "sync_file_range")


def execute(step: str, directory: Path, files: dict[str, int]) -> None:
    kind, name, *rest = step.split() + ["."] * (step == "sync")
    if kind == "create":
        files[name] = os.open(directory / name, os.O_CREAT | os.O_RDWR)
    file = files[name]
    if kind in ("write", "append"):
        letter, count = rest[-1].split("*")
        os.pwrite(file, letter.encode() * int(count), int(rest[0]) if kind == "write" else os.fstat(file).st_size)
    elif kind == "truncate":
        os.ftruncate(file, int(rest[0]))
    elif kind == "allocate":
        os.posix_fallocate(file, 0, int(rest[0]))
    elif kind == "close":
        os.close(os.open(directory / name, os.O_RDWR))
    elif kind == "rename":
        os.rename(directory / name, directory / rest[0])
        if rest[0] in files:
            os.close(files[rest[0]])
        files[rest[0]] = files.pop(name)
    elif kind in ("writeback", "begin"):
        sync_file_range(file, int(rest[0]) * PAGE if rest else 0, WRITE_AND_WAIT)
    elif kind in ("fsync", "fdatasync", "sync"):
        for synced in files.values() if kind == "sync" else [file]:
            (os.fdatasync if kind == "fdatasync" else os.fsync)(synced)
        time.sleep(TICK_S)
    # A copy of the device is not atomic, so the writeback that a rename or a close has started must end.
    sync_file_range(file, 0, WAIT)


def shown(file: Path) -> str:
    runs = itertools.groupby(file.read_bytes().replace(b"\0", b"_").decode())
    return file.name + "=" + "".join(f"{letter}*{len(list(run))}" for letter, run in runs)


def survivors(device: Path) -> str:
    copy = device.with_name("copy")
    subprocess.run(["cp", "--sparse=auto", device, copy], check=True)
    with mounted(copy) as root:
        return " ".join(shown(file) for file in sorted((root / "files").iterdir()))


def main() -> None:
    device = Path(sys.argv[1]) / "device"
    options = ["-q", "-b", str(PAGE), "-T", "default", "-E", "lazy_itable_init=0,lazy_journal_init=0"]
    subprocess.run(["mkfs.ext4", *options, device, "8M"], check=True, stdout=sys.stderr)
    with mounted(device) as root:
        for steps, ending in itertools.product(histories(), ENDINGS):
            directory = root / "files"
            directory.mkdir()
            files = {".": os.open(directory, os.O_RDONLY)}
            history = START.split("; ") + steps + ending
            try:
                for done, step in enumerate(history, 1):
                    execute(step, directory, files)
                    # The endings share their first states.
                    if done == len(history) or ending is ENDINGS[0] and done >= len(history) - len(ending):
                        print("; ".join(history[:done]), survivors(device), sep="\t", flush=True)
            finally:
                for file in files.values():
                    os.close(file)
            shutil.rmtree(directory)


if __name__ == "__main__":
    main()
