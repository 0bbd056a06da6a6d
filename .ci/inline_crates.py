"""Prints the rustdoc JSON of a crate as if it defined the items that it exports from other crates.

cargo-semver-checks does not follow `pub use` into another crate, so it would report every moved item as missing.

    inline_crates.py CRATE.json OTHER.json...
"""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The fields of rustdoc's format that hold the id of an item, or a list of such ids.
ID_FIELDS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple"}
# The ids of each further crate are moved by this much, so that no two are equal.
IDS_PER_CRATE = 10_000_000


def renumbered(value: Any, new_id: Callable[[int], int], holds_ids: bool = False) -> Any:
    """Returns a part of a crate's JSON with other ids."""
    if isinstance(value, dict):
        return {key: {} if key == "links" else renumbered(value[key], new_id, key in ID_FIELDS) for key in value}
    if isinstance(value, list):
        return [renumbered(part, new_id, holds_ids) for part in value]
    return new_id(value) if holds_ids and isinstance(value, int) else value


def inline(crate: dict[str, Any], other: dict[str, Any], offset: int) -> None:
    """Adds the items of another crate. One that the crate already names keeps its id, so that exports lead to the copy."""
    known = {(summary["kind"], *summary["path"]): int(number) for number, summary in crate["paths"].items()}

    def new_id(number: int) -> int:
        summary = other["paths"].get(str(number))
        return known.get((summary["kind"], *summary["path"]), number + offset) if summary else number + offset

    for number, item in other["index"].items():
        if item["crate_id"] == 0 or str(new_id(int(number))) not in crate["index"]:
            crate["index"][str(new_id(int(number)))] = renumbered(item, new_id)
    for number, summary in other["paths"].items():
        if summary["crate_id"] == 0 or new_id(int(number)) >= offset:
            crate["paths"][str(new_id(int(number)))] = summary


def main() -> None:
    crate, *others = (json.loads(Path(path).read_text()) for path in sys.argv[1:])
    for number, other in enumerate(others, start=1):
        inline(crate, other, number * IDS_PER_CRATE)
    json.dump(crate, sys.stdout)


if __name__ == "__main__":
    main()
