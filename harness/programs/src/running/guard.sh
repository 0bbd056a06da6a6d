#!/bin/sh
# Passes the signals that its input names on to a program, and kills the program when that input ends.
# The arguments are the program's group of processes, and a variable that only its processes have.

# Prints the children of some processes.
children() {
    parents=$(printf '%s|' "$@")
    if [ -d /proc/self ]; then
        grep -lsE "^PPid:.(${parents%|})\$" /proc/[0-9]*/status | cut -d/ -f3
    else
        pgrep -P "$(printf '%s' "${parents%|}" | tr '|' ,)"
    fi
}

# Sends a signal to the group, and to the processes that have left it. Those still have the variable, or an ancestor that does.
# shellcheck disable=SC2086 # the lists are to be split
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

# The processes that have left the group are orphans now. Their numbers stay in use until the system has removed them.
for process in $found; do
    tries=500
    while [ $((tries -= 1)) -gt 0 ] && grep -qs "^NSpgid:" "/proc/$process/status" &&
        ! grep -qswE "^NSpgid:.$group" "/proc/$process/status"; do
        sleep 0.01
    done
done
