"""A Maelstrom node that generates IDs, with one thread per request. Without the `locked` argument, the threads race."""

import contextlib
import json
import os
import sys
import threading
from typing import Any

counter = 0
lock = threading.Lock() if sys.argv[1] == "locked" else contextlib.nullcontext()


def handle(message: dict[str, Any]) -> None:
    global counter
    with lock:
        mine = counter
        os.write(2, b"counting\n")
        counter = mine + 1
    body = {"type": message["body"]["type"] + "_ok", "in_reply_to": message["body"]["msg_id"], "id": mine}
    os.write(1, (json.dumps({"src": message["dest"], "dest": message["src"], "body": body}) + "\n").encode())


for line in sys.stdin:
    threading.Thread(target=handle, args=[json.loads(line)]).start()
