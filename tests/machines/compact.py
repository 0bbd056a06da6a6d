"""Asks the compacting.py server on this machine to compact its log."""

import socket
import sys

connection = socket.socket()
connection.connect(("127.0.0.1", 80))
connection.sendall(b"GET /compact\r\n\r\n")
sys.exit(not connection.recv(100))
