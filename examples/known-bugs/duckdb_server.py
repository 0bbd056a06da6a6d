"""Lists in DuckDB, which syncs every commit. A low threshold makes checkpoints frequent."""

import duckdb
from list_server import serve

database = duckdb.connect("lists.db", config={"checkpoint_threshold": "8KB", "autoinstall_known_extensions": False})
database.execute("CREATE TABLE IF NOT EXISTS items (key TEXT, place INT, element INT, PRIMARY KEY (key, place))")


def read(key: str) -> list[int]:
    return [row[0] for row in database.execute(f"SELECT element FROM items WHERE key = '{key}' ORDER BY place").fetchall()]


def append(key: str, element: int) -> None:
    database.execute(f"INSERT INTO items SELECT '{key}', count(*), {element} FROM items WHERE key = '{key}'").fetchall()


serve(append, read, lambda: database.execute("CHECKPOINT").fetchall())
