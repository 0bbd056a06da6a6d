# shellcheck shell=bash
# Restarts the calling script in namespaces of its own, in a temporary directory. Needs root.
# Its services listen on a private loopback interface, and no process can outlive the script.
set -euo pipefail
[ $$ = 1 ] || exec unshare --net --uts --pid --mount-proc --fork --kill-child bash "$0" "$@"
hostname localhost
ip link set lo up
# getaddrinfo ignores IPv4 if 127.0.0.1 is the only address.
ip address add 127.0.0.2/8 dev lo
mount -t tmpfs tmpfs /run
root=$(realpath "$(dirname "$0")/..")
work=$(mktemp -d)
cd "$work"
services=()

# Stops the services, and shows the end of each log after a failure.
finish() {
    local status=$?
    [ ${#services[@]} = 0 ] || kill -KILL "${services[@]}" || true
    wait 2>/dev/null
    [ $status = 0 ] || find "$work" \( -name '*.log' -o -name '*.out' \) -exec tail -v -n 15 {} + >&2
    rm -rf "$work"
}
trap finish EXIT
trap 'echo "$0: line $LINENO failed: $BASH_COMMAND" >&2' ERR

# Starts a command in the background, with its output in NAME.log.
start_service() {
    "${@:2}" >"$work/$1.log" 2>&1 &
    services+=($!)
}

# Repeats a command until it succeeds, for at most three minutes and while all services run.
wait_until() {
    local service deadline=$((SECONDS + 180))
    until "$@" >/dev/null 2>&1; do
        [ $SECONDS -lt $deadline ] || { echo "timed out waiting for: $*" >&2 && return 1; }
        for service in "${services[@]}"; do kill -0 "$service"; done
        sleep 0.2
    done
}

# Creates a project whose server loses writes in a crash, and enters it. Shells and schedulers interpret its name.
enter_project() {
    cluster=$'it\'s "a" $HOME $(PATH) ${{ x }} %j\n/cluster.toml'
    mkdir -p "project/${cluster%/*}"
    cd project
    cp "$root/tests/machines/replicas.py" "${cluster%/*}"
    cat >"$cluster" <<'END'
nodes = 1
port = 80
command = "/usr/bin/python3 -uS replicas.py checkpoints {name} {name}"
[client]
kind = "http"
read_list = { get = "/{key}" }
append = { put = "/{key}/{value}" }
END
}
