"""An HTTP list server whose single worker serves a connection until the client closes it. A connection reset kills the server."""

import json
import socket
import sys
import time

lists = {}
listener = socket.create_server(("127.0.0.1", int(sys.argv[1])))
while True:
    with listener.accept()[0] as connection:
        count = 0
        while request := connection.recv(4096).decode():
            count += 1
            if count == 3:
                print("a third request on one connection", flush=True)
            head, _, value = request.partition("\r\n\r\n")
            elements = lists.setdefault(head.split()[1].split("/")[2], [])
            elements.extend([int(value)] if value else [])
            body = json.dumps({"result": elements})
            head = f"HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: {len(body)}"
            time.sleep(0.002)
            connection.sendall(f"{head}\r\n\r\n{body}".encode())
