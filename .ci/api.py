"""Compares the public API with its list.

    api.py check LIST DIRECTORY     fails if they differ
    api.py update LIST DIRECTORY    writes the list

DIRECTORY holds the rustdoc JSON of every crate, with hidden items. An item counts as public if the documentation shows
it.

The list has one block per item: its paths, and then its indented declarations. Types appear without their modules, so
that moving an item changes nothing. A closed struct or enum declares its members in its first line, and a trait its
required methods, so that adding one is a change.
"""

import json
import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path
from typing import Any

Json = Any
# The declarations under each path.
Api = dict[str, set[str]]

AUTO_TRAITS = {"Send", "Sync", "Unpin", "UnwindSafe", "RefUnwindSafe"}
# Traits that only the compiler or a derive macro names.
INTERNAL_TRAITS = {"StructuralPartialEq", "TrivialClone"}
PUBLIC_CRATES = ["squall", "squall_checker", "squall_recorder"]
IMPLEMENTS = "implements "


def is_hidden(item: Json) -> bool:
    return any("doc(hidden)" in str(attribute) for attribute in item["attrs"])


def type_text(value: Json) -> str:
    """Formats a type, a bound or a generic argument. Lifetimes other than 'static are left out."""
    if value is None:
        return "()"
    if isinstance(value, str):
        return value
    if isinstance(value, list):
        return ", ".join(text for part in value if (text := type_text(part)))
    if "path" in value:
        return str(value["path"].rsplit("::", 1)[-1]) + (type_text(value["args"]) if value["args"] else "")
    if "trait" in value and "self_type" not in value:
        return ("?" if value.get("modifier") == "maybe" else "") + type_text(value["trait"])
    if "binding" in value:
        return f"{value['name']} = {type_text(value['binding'])}"
    ((kind, inner),) = value.items()
    match kind:
        case "lifetime" | "outlives":
            return inner if inner == "'static" else ""
        case "angle_bracketed":
            arguments = type_text(inner["args"] + inner["constraints"])
            return f"<{arguments}>" if arguments else ""
        case "parenthesized":
            return f"({type_text(inner['inputs'])}) -> {type_text(inner['output'])}"
        case "borrowed_ref" | "raw_pointer":
            start = "*" if kind == "raw_pointer" else "&'static " if inner["lifetime"] == "'static" else "&"
            return start + ("mut " if inner["is_mutable"] else "") + type_text(inner["type"])
        case "tuple":
            return f"({type_text(inner)})"
        case "slice":
            return f"[{type_text(inner)}]"
        case "array":
            return f"[{type_text(inner['type'])}; {inner['len']}]"
        case "dyn_trait":
            return f"dyn {bounds_text(inner['traits'])}"
        case "impl_trait":
            return f"impl {bounds_text(inner)}"
        case "function_pointer":
            return f"fn{signature_text(inner['sig'])}"
        case "qualified_path":
            return f"{type_text(inner['self_type'])}::{inner['name']}"
        case "const":
            return str(inner["expr"])
        case "use":
            return ""
        case _:
            return type_text(inner)


def bounds_text(bounds: Json) -> str:
    return " + ".join(sorted(text for bound in bounds if (text := type_text(bound))))


def signature_text(signature: Json) -> str:
    inputs = [type_text(input_type) for _, input_type in signature["inputs"]]
    return f"({', '.join(inputs)})" + (f" -> {type_text(signature['output'])}" if signature["output"] else "")


def generics_text(generics: Json) -> str:
    parts = []
    for parameter in generics["params"]:
        details = parameter["kind"].get("type")
        if details and not details["is_synthetic"]:
            bounds = f": {bounds_text(details['bounds'])}" if details["bounds"] else ""
            default = f" = {type_text(details['default'])}" if details["default"] else ""
            parts.append(parameter["name"] + bounds + default)
    for predicate in generics["where_predicates"]:
        if bound := predicate.get("bound_predicate"):
            parts.append(f"{type_text(bound['type'])}: {bounds_text(bound['bounds'])}")
    return f"<{', '.join(parts)}>" if parts else ""


class Workspace:
    """The rustdoc JSON of all crates."""

    def __init__(self, directory: Path) -> None:
        self.crates = {path.stem: json.loads(path.read_text()) for path in sorted(directory.glob("*.json"))}
        self.definitions = {
            (summary["kind"], *summary["path"]): (name, crate["index"][number])
            for name, crate in self.crates.items()
            for number, summary in crate["paths"].items()
            if summary["crate_id"] == 0 and number in crate["index"]
        }

    def items(self, crate: str, numbers: list[int | None]) -> list[Json]:
        index = self.crates[crate]["index"]
        return [index[str(number)] for number in numbers if str(number) in index]

    def target(self, crate: str, number: int | None) -> tuple[str, Json] | None:
        """Returns the definition that a `use` refers to, unless it is outside the workspace."""
        summary = self.crates[crate]["paths"].get(str(number))
        if summary and summary["crate_id"] != 0:
            return self.definitions.get((summary["kind"], *summary["path"]))
        return next(((crate, item) for item in self.items(crate, [number])), None)

    def exports(self, crate: str, module: Json) -> list[tuple[str, str, Json]]:
        """Returns the name, crate and definition of each item that a module exports."""
        own, globbed = [], []
        for item in self.items(crate, module["inner"]["module"]["items"]):
            if item["visibility"] != "public" or is_hidden(item):
                continue
            export = item["inner"].get("use")
            found = self.target(crate, export["id"]) if export else (crate, item)
            if export and not found:
                own.append((export["name"], crate, item))
            elif found and export and export["is_glob"]:
                globbed += self.exports(*found)
            elif found and not is_hidden(found[1]):
                own.append((export["name"] if export else item["name"], *found))
        names = {(name, *item["inner"]) for name, _, item in own}
        return own + [(name, home, item) for name, home, item in globbed if (name, *item["inner"]) not in names]

    def api(self) -> Api:
        api: Api = defaultdict(set)
        pending = [(name, name, self.items(name, [self.crates[name]["root"]])[0]) for name in PUBLIC_CRATES]
        while pending:
            path, crate, item = pending.pop()
            api[path].update(self.declarations(crate, item))
            # A module may export one that contains it.
            if "module" in item["inner"] and len(set(path.split("::"))) >= path.count("::"):
                exports = self.exports(crate, item)
                pending += [(f"{path}::{name}", home, export) for name, home, export in exports]
        self.drop_impls_for_hidden_types(api)
        return api

    def drop_impls_for_hidden_types(self, api: Api) -> None:
        types = {path[-1] for path in self.definitions if path[0] in ("struct", "enum", "trait")}
        hidden = types - {path.rsplit("::", 1)[-1] for path in api}
        for lines in api.values():
            lines -= {line for line in lines if line.startswith(IMPLEMENTS) and hidden & set(re.findall(r"\w+", line))}

    def declarations(self, crate: str, item: Json) -> Iterator[str]:
        ((kind, inner),) = item["inner"].items()
        if kind in ("struct", "enum"):
            members = self.items(crate, inner["variants"]) if kind == "enum" else self.fields(crate, inner["kind"])
            is_open = any(member["visibility"] not in ("public", "default") for member in members)
            yield f"{kind}{generics_text(inner['generics'])} {member_names(item, members, is_open)}"
            members += self.methods(crate, inner["impls"])
            members = [member for member in members if member["visibility"] == "public" or "variant" in member["inner"]]
            yield from self.traits(crate, inner["impls"])
        elif kind == "trait":
            members = self.items(crate, inner["items"])
            required = ", ".join(sorted(member["name"] for member in members if is_required(member)))
            start = "dyn trait" if inner["is_dyn_compatible"] else "trait"
            yield f"{start}{generics_text(inner['generics'])} ({bounds_text(inner['bounds'])}) requires {{{required}}}"
        else:
            members = []
            yield self.member_text(crate, item, "")
        for member in members:
            if not is_hidden(member):
                yield self.member_text(crate, member, " " + member["name"])

    def fields(self, crate: str, kind: Json) -> list[Json]:
        if isinstance(kind, str):
            return []
        (inner,) = kind.values()
        return self.items(crate, inner if isinstance(inner, list) else inner["fields"])

    def methods(self, crate: str, impls: list[int | None]) -> list[Json]:
        blocks = [block["inner"]["impl"] for block in self.items(crate, impls) if not is_hidden(block)]
        return [method for block in blocks if not block["trait"] for method in self.items(crate, block["items"])]

    def traits(self, crate: str, impls: list[int | None]) -> Iterator[str]:
        for item in self.items(crate, impls):
            block = item["inner"]["impl"]
            if block["trait"] and not block["blanket_impl"] and not block["is_negative"]:
                name = type_text(block["trait"])
                if name in AUTO_TRAITS or not (block["is_synthetic"] or name in INTERNAL_TRAITS):
                    yield f"{IMPLEMENTS}{name}" + (f" for {type_text(block['for'])}" if "<" in name else "")

    def member_text(self, crate: str, item: Json, name: str) -> str:
        ((kind, inner),) = item["inner"].items()
        match kind:
            case "function":
                qualifiers = "".join(f"{word} " for word in ("const", "async", "unsafe") if inner["header"][f"is_{word}"])
                return f"{qualifiers}fn{name}{generics_text(inner['generics'])}{signature_text(inner['sig'])}"
            case "struct_field":
                return f"field{name}: {type_text(inner)}"
            case "variant":
                fields = self.fields(crate, inner["kind"])
                texts = sorted(f"{field['name']}: {type_text(field['inner']['struct_field'])}" for field in fields)
                return f"variant{name}" + (f" {{{', '.join(texts)}}}" if texts else "")
            case "constant" | "assoc_const" | "static":
                return f"{'static' if kind == 'static' else 'const'}{name}: {type_text(inner['type'])}"
            case "type_alias":
                return f"type{generics_text(inner['generics'])} = {type_text(inner['type'])}"
            case "assoc_type":
                return f"type{name}: {bounds_text(inner['bounds'])}"
            case _:
                return str(kind)


def member_names(item: Json, members: list[Json], is_open: bool) -> str:
    if is_open or "non_exhaustive" in item["attrs"]:
        return "{..}"
    return "{" + ", ".join(sorted(member["name"] for member in members)) + "}"


def is_required(member: Json) -> bool:
    ((kind, inner),) = member["inner"].items()
    return not inner[{"function": "has_body", "assoc_type": "type", "assoc_const": "value"}[kind]]


def read_list(path: Path) -> Api:
    api: Api = defaultdict(set)
    for block in path.read_text().split("\n\n"):
        lines = set()
        for line in re.findall(r"^    (.*)", block, re.MULTILINE):
            traits = line.removeprefix(IMPLEMENTS).split(" | ")
            lines |= {IMPLEMENTS + name for name in traits} if line.startswith(IMPLEMENTS) else {line}
        for name in re.findall(r"^\w\S*", block, re.MULTILINE):
            api[name] |= lines
    return api


def write_list(path: Path, api: Api) -> None:
    # The paths of one item share a block.
    blocks = defaultdict(list)
    for name, lines in sorted(api.items()):
        blocks[name.rsplit("::", 1)[-1], tuple(sorted(lines))].append(name)
    texts = ["# The public API. `.ci/api update` writes this list."]
    for (_, declarations), names in blocks.items():
        traits = [line.removeprefix(IMPLEMENTS) for line in declarations if line.startswith(IMPLEMENTS)]
        others = [line for line in declarations if not line.startswith(IMPLEMENTS)]
        others += [IMPLEMENTS + " | ".join(traits)] if traits else []
        texts.append("\n".join(names + [f"    {line}" for line in others]))
    path.write_text("\n\n".join(texts) + "\n")


def missing(expected: Api, found: Api) -> list[str]:
    return sorted(f"{name}: {line}" for name, lines in expected.items() for line in lines - found.get(name, set()))


def main() -> None:
    command, list_path, workspace = sys.argv[1], Path(sys.argv[2]), Workspace(Path(sys.argv[3]))
    listed, public = read_list(list_path), workspace.api()
    changes = [f"- {line}" for line in missing(listed, public)] + [f"+ {line}" for line in missing(public, listed)]
    if command == "update":
        write_list(list_path, public)
    elif changes:
        sys.exit("\n  ".join(["the public API has changed; if users gain by it, run `.ci/api update`:", *changes]))


if __name__ == "__main__":
    main()
