"""A correct server plus two racing processes: one renames a file and restores it, and the other expects it to exist."""

import os
import sys
import time

open("marker", "w").close()
if os.fork() == 0:
    os.execv(sys.executable, [sys.executable, os.path.dirname(__file__) + "/compacting.py", "correct"])
if os.fork() == 0:
    while True:
        os.rename("marker", "away")
        os.close(os.open("away", os.O_RDONLY))
        os.stat("away")
        os.rename("away", "marker")
        time.sleep(0.002)
# The first renames are crash points, at which a shared boot lets other processes run.
time.sleep(0.2)
while os.path.exists("marker"):
    time.sleep(0.005)
sys.exit("the file is away")
