"""An mdBook preprocessor that lets the same Markdown files work in the repository and in the book.

A page that only says "This page is maintained in" and links to a file is replaced by that file. Links to other files
outside docs/ point to SQUALL_SOURCE_URL, or to the local checkout if that variable is not set.
"""

import json
import os
import re
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
DOCS = ROOT / "docs"
SOURCE_URL = os.environ.get("SQUALL_SOURCE_URL", ROOT.as_uri())
PLACEHOLDER = re.compile(r"This page is maintained in \[.*\]\((.*)\)\.\s*")
# Code is matched first, so that text in it that looks like a relative link is left alone.
CODE_OR_LINK = re.compile(r"```.*?```|`[^`]*`|\]\((?P<path>[^):#]+)(?=[#)])", re.DOTALL)


def chapters(items: list[Any]) -> Iterator[dict[str, Any]]:
    """Yields all chapters, including nested ones."""
    for item in items:
        if "Chapter" in item:
            yield item["Chapter"]
            yield from chapters(item["Chapter"]["sub_items"])


def source_file(chapter: dict[str, Any]) -> Path:
    """Returns the file that contains a chapter's text."""
    placeholder = PLACEHOLDER.fullmatch(chapter["content"])
    path: str = placeholder[1] if placeholder else chapter["path"]
    return (DOCS / path).resolve()


def content(source: Path, pages: dict[Path, str]) -> str:
    """Returns a file's text with its relative links rewritten for the book."""

    def rewrite(match: re.Match[str]) -> str:
        if match["path"] is None:
            return match[0]
        target = (source.parent / match["path"]).resolve()
        if target in pages:
            return f"]({pages[target]}"
        if target.is_relative_to(DOCS):
            return f"]({target.relative_to(DOCS)}"
        return f"]({SOURCE_URL}/{target.relative_to(ROOT)}"

    return CODE_OR_LINK.sub(rewrite, source.read_text(encoding="utf-8"))


def main() -> None:
    if sys.argv[1:2] == ["supports"]:
        return
    _context, book = json.load(sys.stdin)
    pages = {source_file(chapter): chapter["path"] for chapter in chapters(book["items"])}
    pages[DOCS / "SUMMARY.md"] = "toc.html"
    for chapter in chapters(book["items"]):
        chapter["content"] = content(source_file(chapter), pages)
    json.dump(book, sys.stdout)


if __name__ == "__main__":
    main()
