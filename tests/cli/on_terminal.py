"""Runs a command on a pseudo-terminal, copies its output to stdout, and exits with its code.

Usage: on_terminal.py COLUMNS COMMAND...
"""

import contextlib
import fcntl
import os
import pty
import struct
import subprocess
import sys
import termios

ROWS = 50

ours, theirs = pty.openpty()
fcntl.ioctl(theirs, termios.TIOCSWINSZ, struct.pack("HHHH", ROWS, int(sys.argv[1]), 0, 0))
with subprocess.Popen(sys.argv[2:], stdout=theirs, stderr=theirs) as child:
    os.close(theirs)
    # Linux reports the end of a terminal's output as an error.
    with contextlib.suppress(OSError):
        while chunk := os.read(ours, 65536):
            sys.stdout.buffer.write(chunk)
sys.exit(child.returncode)
