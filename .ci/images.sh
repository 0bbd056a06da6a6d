#!/usr/bin/env bash
# Builds the images for the slow tests from Debian packages, without a container engine. The argument is the output archive.
set -euo pipefail
archive=$1
work=$(mktemp -d)
trap 'rm -rf --one-file-system "$work"' EXIT
layout=$work/layout

add_image() {
    umoci new --image "$layout:$1"
    umoci insert --image "$layout:$1" "$2" /
}

umoci init --layout "$layout"

# One root filesystem stands in for the official postgres and python images.
mmdebstrap --quiet --variant=essential --include=python3,postgresql,gosu bookworm "$work/debian"
add_image postgres "$work/debian"
umoci tag --image "$layout:postgres" python:3-slim

mkdir -p "$work"/musl/{bin,lib}
musl-gcc -Wall -Werror -o "$work/musl/bin/reach" tests/containers/reach.c
cp -L /lib/ld-musl-x86_64.so.1 "$work/musl/lib"
add_image musl "$work/musl"

tar -C "$layout" -cf "$work/images.tar" .
mv "$work/images.tar" "$archive"
