"""Fsyncs a file, then runs a server whose writes go through a library loaded after that fsync."""

import importlib
import os
import runpy
import sys

os.fsync(os.open("/tmp/started", os.O_CREAT | os.O_WRONLY))
libc = importlib.import_module("ctypes").CDLL(None)
vars(os).update(pwrite=lambda file, data, offset: libc.pwrite(file, data, len(data), offset))
sys.argv = sys.argv[1:]
runpy.run_path(sys.argv[0], run_name="__main__")
