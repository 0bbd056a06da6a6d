#!/bin/sh
# Reads signal names from stdin and forwards them to a program. Kills the program when stdin closes.
# The arguments are the program's process group ID, and an environment variable that only its processes have.

# Prints the PIDs of the children of the given processes.
children() {
    parents=$(printf '%s|' "$@")
    if [ -d /proc/self ]; then
        grep -lsE "^PPid:.(${parents%|})\$" /proc/[0-9]*/status | cut -d/ -f3
    else
        pgrep -P "$(printf '%s' "${parents%|}" | tr '|' ,)"
    fi
}

# Signals the process group and any processes that left it, found by the variable in their own or an ancestor's environment.
# shellcheck disable=SC2086 # word splitting is intended
send() {
    found="$group $(grep -lsF "$mark" /proc/[0-9]*/environ | cut -d/ -f3)"
    generation=$found
    while generation=$(children $generation) && [ -n "$generation" ]; do
        found="$found $generation"
    done
    kill -s "$1" -- "-$group" ${found#"$group"} 2>/dev/null
}

group=$1
mark=$2
while read -r signal; do
    send "$signal"
done
send KILL

# Processes that left the group are now orphans. Their PIDs stay in use until they are reaped, so wait for that.
for process in $found; do
    tries=500
    while [ $((tries -= 1)) -gt 0 ] && grep -qs "^NSpgid:" "/proc/$process/status" &&
        ! grep -qswE "^NSpgid:.$group" "/proc/$process/status"; do
        sleep 0.01
    done
done
