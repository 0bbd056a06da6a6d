"""Prints the rustdoc JSON of a crate as if it defined the items that it exports from other crates.

cargo-semver-checks does not follow `pub use` into another crate, so it would report every moved item as missing.

    inline_crates.py CRATE.json OTHER.json...
"""

import json
import sys
from pathlib import Path
from typing import Any

# The fields of rustdoc's format that hold the id of an item, or a list of such ids.
ID_FIELDS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple"}
# The ids of each further crate are moved by this much, so that no two are equal.
IDS_PER_CRATE = 10_000_000


def moved(value: Any, offset: int, holds_ids: bool = False) -> Any:
    """Returns a part of a crate's JSON with all its ids moved."""
    if isinstance(value, dict):
        return {key: {} if key == "links" else moved(part, offset, key in ID_FIELDS) for key, part in value.items()}
    if isinstance(value, list):
        return [moved(part, offset, holds_ids) for part in value]
    return value + offset if holds_ids and isinstance(value, int) else value


def inline(crate: dict[str, Any], other: dict[str, Any], offset: int) -> None:
    """Adds the items of another crate, and lets the exports of these items lead to the copies."""
    copies = {}
    for number, item in other["index"].items():
        crate["index"][str(int(number) + offset)] = moved(item, offset)
    for number, summary in other["paths"].items():
        crate["paths"][str(int(number) + offset)] = summary
        if summary["crate_id"] == 0:
            copies[(summary["kind"], *summary["path"])] = int(number) + offset
    for item in crate["index"].values():
        export = item["inner"].get("use") if isinstance(item["inner"], dict) else None
        if export and (summary := crate["paths"].get(str(export["id"]))):
            export["id"] = copies.get((summary["kind"], *summary["path"]), export["id"])


def main() -> None:
    crate, *others = (json.loads(Path(path).read_text()) for path in sys.argv[1:])
    for number, other in enumerate(others, start=1):
        inline(crate, other, number * IDS_PER_CRATE)
    json.dump(crate, sys.stdout)


if __name__ == "__main__":
    main()
