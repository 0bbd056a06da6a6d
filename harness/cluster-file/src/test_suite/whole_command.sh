#!/bin/sh
# A client program whose only operation runs the command $2 in the directory $1.
cd "$1" || exit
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
                text=$(printf %s "$output" | tail -c 1200 | LC_ALL=C tr -cs '[:graph:]' ' ' | sed 's/[\\"]/\\&/g')
                printf '{"type": "violation", "error": "exit code %s: %s"}\n' "$code" "$text"
            fi
            ;;
    esac
done
