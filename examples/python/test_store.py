from concurrent.futures import ThreadPoolExecutor

import squall
from racy_store import Store


def test_no_append_is_lost() -> None:
    """Fails, because the store has a race."""
    store, history = Store(), squall.History()

    def client(number: int) -> None:
        with history.operation("append", "list", number):
            store.append("list", number)
        with history.operation("read", "list") as read:
            read.result = store.get("list")

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(client, range(40)))
    squall.check(history, "append")
