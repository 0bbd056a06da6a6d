#!/usr/bin/env bash
# Writes the archive of the Debian system that is the base of the stand-ins for the official postgres, python and redis
# images, unless that file exists. The argument is its path. Needs root and mmdebstrap.
set -euo pipefail
[ ! -e "$1" ] || exit 0
mkdir -p "$(dirname "$1")"
mmdebstrap --quiet --variant=essential --format=tar --include=python3-pip,postgresql,redis-server,gosu bookworm "$1.part"
mv "$1.part" "$1"
