#!/usr/bin/env python3
"""A client as a program: one line of JSON per operation, and one for its result."""
import json
import sys
from http.client import HTTPConnection, HTTPException

for line in sys.stdin:
    operation = json.loads(line)
    function, value = operation["f"], operation["value"]
    path = "/" + operation["key"]
    if function == "cas":
        before, value = value
        path += "?from=" + ("" if before is None else str(before))
    try:
        connection = HTTPConnection(sys.argv[1], timeout=2)
        connection.request("GET" if function == "read" else "PUT", path, None if function == "read" else str(value))
        response = connection.getresponse()
        body = response.read().decode()
        if function == "read":
            result = {"type": "ok", "value": json.loads(body) if response.status == 200 else None}
        elif response.status == 412:
            result = {"type": "fail", "error": "another value"}
        else:
            result = {"type": "ok" if response.status == 200 else "info"}
    except (OSError, HTTPException) as error:
        # A write may have happened nevertheless.
        result = {"type": "fail" if function == "read" else "info", "error": str(error)}
    print(json.dumps(result), flush=True)
