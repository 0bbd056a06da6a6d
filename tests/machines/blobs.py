"""An in-memory HTTP server that stores the body of each PUT under its path."""

import socket

blobs = {}
listener = socket.create_server(("", 80))
while True:
    with listener.accept()[0] as connection, connection.makefile("rb") as request:
        if line := request.readline():
            method, path, _ = line.split()
            headers = dict(header.split(b": ") for header in iter(request.readline, b"\r\n"))
            if method == b"PUT":
                blobs[path] = request.read(int(headers[b"Content-Length"]))
            connection.sendall(b"HTTP/1.0 200 OK\r\n\r\n" + blobs.get(path, b""))
