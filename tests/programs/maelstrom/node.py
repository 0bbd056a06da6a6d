"""A Maelstrom node. The argument selects either a behavior seen in correct programs, or a bug."""

import json
import os
import sys
from typing import Any

CASE = sys.argv[1]
logs: dict[str, list[int]] = {}
committed: dict[str, int] = {}


def send(source: str, target: str, body: dict[str, Any]) -> None:
    """Writes a message."""
    print(json.dumps({"src": source, "dest": target, "body": body}), flush=True)


def serve_log(body: dict[str, Any]) -> dict[str, Any]:
    """Returns the response fields for a kafka workload request. A poll returns one record per key."""
    if body["type"] == "send":
        logs.setdefault(body["key"], []).append(body["msg"])
        return {"offset": len(logs[body["key"]]) - 1}
    if body["type"] == "poll":
        count = 0 if CASE == "empty-polls" else 1
        records = {key: list(enumerate(logs.get(key, [])))[at : at + count] for key, at in body["offsets"].items()}
        return {"msgs": {key: found or None for key, found in records.items()}}
    if body["type"] == "commit_offsets":
        assert all(at < len(logs[key]) for key, at in body["offsets"].items()), "a commit must refer to a record"
        committed.update({key: at + (2 if CASE == "commits-ahead" else 1) for key, at in body["offsets"].items()})
        return {}
    return {"offsets": {key: committed[key] for key in body["keys"] if key in committed}}


for line in sys.stdin:
    message = json.loads(line)
    me, sender, body = message["dest"], message["src"], message["body"]
    answer = {"type": body["type"] + "_ok", "in_reply_to": body.get("msg_id")}
    if body["type"] == "init" and CASE == "asks-in-init":
        waiting = (sender, answer)
        send(me, "seq-kv", {"type": "write", "key": "sum", "value": 0, "msg_id": 1})
    elif body["type"] == "write_ok":
        send(me, *waiting)
    elif body["type"] == "init":
        send(me, sender, answer)
    elif CASE == "chatters":
        late_reply = json.dumps({"src": me, "dest": sender, "body": {"in_reply_to": 10**9}})
        print(f"{late_reply}\n" * 500_000, end="", flush=True)
    elif CASE == "forwards":
        assert isinstance(body.get("from", 0), int), "a cas must specify a number"
        send(sender, "lin-kv" if me == "n0" else "n0", body)
    elif body["type"] == "echo":
        if CASE == "asserts":
            with open(os.environ["ANTITHESIS_SDK_LOCAL_OUTPUT"], "w", encoding="utf-8") as file:
                fields = {"hit": True, "assert_type": "always", "condition": False, "message": "all is well"}
                json.dump({"antithesis_assert": fields}, file)
        send(me, "c999" if CASE == "wrong-client" else sender, answer | {"echo": body["echo"]})
    else:
        send(me, sender, answer | serve_log(body))
