#!/usr/bin/env bash
# Runs a test binary as a user without root, who has two Docker engines: one for each image store. They pull from a private
# registry with stand-ins for the official images. Part of `.ci/long docker`, which downloads the files in SQUALL_DOCKER.
# Cargo also passes binaries in which its filter selects no test.
selected=$("$@" --list --format terse) || exit
[ -n "$selected" ] || exit 0
# shellcheck source=.ci/namespaces.sh
source "$(dirname "$0")/namespaces.sh"

export SQUALL_ENGINES=$work/engines DOCKER_CONFIG=$work/engines/client
PATH=$SQUALL_DOCKER/engine/usr/sbin:$SQUALL_DOCKER/engine/usr/bin:/usr/sbin:/usr/bin
registry=127.0.0.1:5000 cgroup=squall-docker-check user=65534

# The engines leave mounts below their directory, and empty control groups.
finish_engines() {
    umount --lazy "$SQUALL_ENGINES"
    find /sys/fs/cgroup -depth -type d -path "*/$cgroup*" -exec rmdir {} + || true
    return "$1"
}
chmod 755 "$work"
mkdir "$SQUALL_ENGINES"
mount -t tmpfs -o mode=755 tmpfs "$SQUALL_ENGINES"
trap 'set +e; finish_engines $?; finish' EXIT
# With cgroup v1, containers then stay under the caller's memory limit.
if mountpoint --quiet /sys/fs/cgroup/memory; then umount /sys/fs/cgroup/memory; fi

# Starts the engine $1 on the bridge number $2. $3 says whether it has the containerd store.
start_engine() {
    local own=$SQUALL_ENGINES/$1
    mkdir "$own"
    ip link add "bridge$2" up type bridge
    ip address add "172.30.$2.1/24" dev "bridge$2"
    cat >"$own/containerd.toml" <<END
version = 2
root = "$own/containerd-root"
state = "$own/containerd-state"
grpc.address = "$own/containerd.sock"
disabled_plugins = [
    "io.containerd.grpc.v1.cri", "io.containerd.cri.v1.runtime", "io.containerd.cri.v1.images",
    "io.containerd.internal.v1.opt", "io.containerd.nri.v1.nri",
]
END
    start_service "$1-containerd" containerd --config "$own/containerd.toml"
    wait_until test -S "$own/containerd.sock"
    echo "{\"features\": {\"containerd-snapshotter\": $3}}" >"$own/daemon.json"
    start_service "$1-dockerd" dockerd --config-file "$own/daemon.json" --containerd "$own/containerd.sock" \
        --data-root "$own/data" --exec-root "$own/exec" --pidfile "$own/pid" --host "unix://$own/docker.sock" --group "$user" \
        --bridge "bridge$2" --iptables=false --ip6tables=false --ip-masq=false --cgroup-parent "$cgroup" \
        --registry-mirror "http://$registry"
    wait_until docker --host "unix://$own/docker.sock" version
}

mkdir -p "$DOCKER_CONFIG/cli-plugins"
ln -s "$SQUALL_DOCKER/docker-compose" "$SQUALL_DOCKER/engine/usr/libexec/docker/cli-plugins/docker-buildx" "$DOCKER_CONFIG/cli-plugins"
echo "{version: 0.1, storage: {filesystem: {rootdirectory: $SQUALL_ENGINES/registry}}, http: {addr: '$registry'}}" >registry.yml
start_service registry docker-registry serve registry.yml
start_engine classic 1 false
start_engine containerd 2 true
export DOCKER_HOST=unix://$SQUALL_ENGINES/classic/docker.sock
docker version --format 'Docker {{.Server.Version}}'

echo "pushing the stand-in images"
docker import "$SQUALL_DOCKER/../images/debian.tar" localhost/debian >/dev/null
for image in postgres:15 python:3-slim redis:7; do
    docker build --quiet --tag "$registry/library/$image" --target "${image%:*}" "$root/tests/containers/images" >/dev/null
done
# Without a network, `pip install` in a Dockerfile finds its packages in the base image.
printf 'FROM %s\nCOPY . /wheels\nENV PIP_NO_INDEX=1 PIP_FIND_LINKS=/wheels\n' "$registry/library/python:3-slim" |
    docker build --quiet --tag "$registry/library/python:3-slim" --file - "$SQUALL_DOCKER/wheels" >/dev/null
for image in postgres:15 python:3-slim redis:7; do docker push --quiet "$registry/library/$image"; done
docker system prune --all --force >/dev/null

# The user gets a home, and a private directory in place of the one in which the tests keep their cache.
install --directory --owner "$user" home tests
mount --bind tests "$SQUALL_DOCKER/../tmp"
chown -R "$user" "$DOCKER_CONFIG"
as_user=(setpriv --reuid "$user" --regid "$user" --clear-groups env --ignore-environment CI=true RUST_BACKTRACE=1 LANG=C.UTF-8
    "HOME=$work/home" "PATH=$work/home/.local/bin:$SQUALL_DOCKER/engine/usr/bin:/usr/bin" "SQUALL_ENGINES=$SQUALL_ENGINES"
    "DOCKER_CONFIG=$DOCKER_CONFIG" "DOCKER_HOST=unix://$SQUALL_ENGINES/containerd/docker.sock"
    PIP_NO_INDEX=1 "PIP_FIND_LINKS=$SQUALL_DOCKER/wheels" PIP_BREAK_SYSTEM_PACKAGES=1)
"${as_user[@]}" test -x "$1" -a -r "$root/Cargo.toml" || { echo "let other users read $root and $1" >&2 && exit 1; }
# As on GitHub's runners, this installs into the user's home.
"${as_user[@]}" pip install --quiet pytest
"${as_user[@]}" "$@"
