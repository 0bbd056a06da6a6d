"""A shop. Its API stores each order in PostgreSQL and queues it in Redis, and its worker pays the queued orders."""

import json
import sys
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import psycopg2
import redis

OUTAGES = (psycopg2.Error, redis.RedisError)
queue = redis.Redis("queue", socket_timeout=5)
idle_connections: list[Any] = []


def sql(statement: str, *parameters: object) -> list[int]:
    """Commits one statement, and returns the first column of its rows. A connection is dropped after an error."""
    try:
        database = idle_connections.pop()
    except IndexError:
        database = psycopg2.connect(host="db", user="postgres", connect_timeout=2, keepalives_idle=5, keepalives_interval=5)
        database.autocommit = True
    with database.cursor() as cursor:
        cursor.execute(statement, parameters)
        column = [row[0] for row in cursor] if cursor.description else []
    idle_connections.append(database)
    return column


class Api(BaseHTTPRequestHandler):
    def do_POST(self) -> None:
        """POST /orders accepts an order such as {"id": 7, "cents": 500}."""
        order = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            sql("INSERT INTO orders VALUES (%s, %s, false)", order["id"], order["cents"])
            queue.rpush("orders", order["id"])
            self.respond(202, "accepted")
        except OUTAGES as error:
            self.respond(503, str(error))

    def do_GET(self) -> None:
        """GET /payments lists the order id of each payment."""
        try:
            self.respond(200, sql("SELECT order_id FROM payments"))
        except OUTAGES as error:
            self.respond(503, str(error))

    def respond(self, status: int, body: object) -> None:
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)


def pay(order: int) -> None:
    print(f"paying order {order}", flush=True)
    sql("INSERT INTO payments SELECT id, cents FROM orders WHERE id = %s AND NOT paid", order)
    sql("UPDATE orders SET paid = true WHERE id = %s", order)


def pay_orders() -> None:
    sql("CREATE TABLE IF NOT EXISTS orders (id bigint, cents bigint, paid boolean)")
    sql("CREATE TABLE IF NOT EXISTS payments (order_id bigint, cents bigint)")
    while True:
        # A crash can lose a queued order, so look for unpaid ones whenever the queue is idle.
        for order in sql("SELECT id FROM orders WHERE NOT paid"):
            pay(order)
        while job := queue.blpop("orders", timeout=2):
            pay(int(job[1]))


def work() -> None:
    while True:
        try:
            pay_orders()
        except OUTAGES as error:
            print(f"retrying after {error!r}", flush=True)
            time.sleep(0.5)


if sys.argv[1] == "api":
    ThreadingHTTPServer(("", 8000), Api).serve_forever()
else:
    work()
