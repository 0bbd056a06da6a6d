#!/bin/sh
# A client program whose only operation runs the command $2 in the directory $1.
cd "$1" || exit
# The first line of a failing test in TAP, node:test, Jest, Vitest, Mocha, RSpec, Go, Cargo, unittest, Maven and Gradle.
failure='^ *(not ok |✖ |● |✕ |× |[0-9]+\) |--- FAIL|FAIL[: ]|ERROR: |---- .* stdout)| FAILED$|<<< (FAILURE|ERROR)'
while read -r request; do
    case $request in
        *'"declare"'*) echo '{"type": "ok", "value": {"functions": [{"f": "suite", "kind": "operation"}]}}' ;;
        *'"ping"'*) echo '{"type": "ok"}' ;;
        *)
            if output=$(sh -c "$2" 2>&1 </dev/null); then
                echo '{"type": "ok"}'
            else
                code=$?
                printf '%s\n' "$output" >&2
                first=$(printf '%s\n' "$output" | LC_ALL=C grep -anE -m1 "$failure" | cut -d: -f1)
                # node:test lists its results first, and explains the failures afterwards.
                details=$(printf '%s\n' "$output" | LC_ALL=C grep -an -m1 '^✖ failing tests:' | cut -d: -f1)
                first=${details:-$first}
                if [ -n "$first" ]; then
                    text=$(printf '%s\n' "$output" | tail -n "+$first" | head -c 1200)
                else
                    text=$(printf %s "$output" | tail -c 1200)
                fi
                text=$(printf '%s\n' "$text" | LC_ALL=C tr -cs '[:graph:]\n' ' ' | sed 's/[\\"]/\\&/g; s/$/\\n/' | tr -d '\n')
                text=${text%\\n}
                printf '{"type": "violation", "error": "exit code %s: %s"}\n' "$code" "$text"
            fi
            ;;
    esac
done
