#!/usr/bin/env bash
# Records a release: record.sh SQUALL RELEASE runs each line of RELEASE/commands.txt with the binary SQUALL.
# The release's examples register_server and record_release must be in PATH.
set -euo pipefail
squall=$(realpath "$1")
release=$(realpath "$2")
cd "$(mktemp -d)"
trap 'rm -rf "$PWD"' EXIT
cp -r "$release/../inputs" .
inputs/image.sh
mkdir results
record_release 2>/dev/null

# One line per command: its exit code, and the last line of its JSON.
while read -r -a words; do
    code=0
    "$squall" "${words[@]}" >output 2>/dev/null </dev/null || code=$?
    json=$(tail -n 1 output | grep '^{"' || echo null)
    echo "[$code,$json]"
done <"$release/commands.txt" >"$release/outputs.jsonl"

# One line per subcommand, with its flags.
commands=$("$squall" --help | sed -n '/^Usage:/,/^Examples:/s/^  \([a-z-]*\) .*/\1/p')
[ -n "$commands" ] || { echo "the help lists no command" >&2 && exit 1; }
for command in $commands; do
    flags=$("$squall" "$command" --help | sed -nE 's/^ {2,6}(-[a-z], )?(--[a-z-]+).*/\1\2/p' | tr -d , | xargs)
    echo "$command $flags"
done >"$release/flags.txt"

# HTML reports and human-readable histories are regenerated from the other files. host.json describes this machine.
find results \( -name '*.html' -o -name history.txt -o -name host.json -o -name latest -o -name .gitignore \) -delete
rm -rf "$release/results"
mv results "$release/results"
