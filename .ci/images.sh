#!/usr/bin/env bash
# Builds the images for the slow tests from their Dockerfiles, with Buildah and Podman but without a daemon or a registry.
# The argument is the output directory. It gets `images.tar`, and the `storage.conf` with which Podman finds the same images.
set -euo pipefail
output=$(realpath -m "$1")
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT

mkdir -p "$output"
export CONTAINERS_STORAGE_CONF=$output/storage.conf
printf '[storage]\ndriver = "vfs"\ngraphroot = "%s"\nrunroot = "%s"\n' "$output/storage" "$output/run" >"$CONTAINERS_STORAGE_CONF"

# Builds the image $1 from the directory $2. Without Docker's format, the image would lose its HEALTHCHECK.
build() {
    buildah build --quiet --format docker --isolation chroot --pull-never --volume /etc/ssl/certs:/etc/ssl/certs:ro \
        --tag "$1" "${@:3}" "$2"
}

.ci/debian-root.sh "$output/debian.tar"
podman import --quiet "$output/debian.tar" debian
build postgres:15 tests/containers/images --target postgres
build python:3-slim tests/containers/images --target python
build redis:7 tests/containers/images --target redis
build payments examples/payments

mkdir -p "$work"/musl/{bin,lib}
musl-gcc -Wall -Werror -o "$work/musl/bin/reach" tests/containers/reach.c
cp -L /lib/ld-musl-x86_64.so.1 "$work/musl/lib"
printf 'FROM scratch\nCOPY bin /bin\nCOPY lib /lib\n' >"$work/musl/Dockerfile"
build musl "$work/musl"

podman save --quiet --multi-image-archive --output "$work/images.tar" postgres:15 python:3-slim redis:7 payments musl
mv "$work/images.tar" "$output"
