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

# One root filesystem stands in for the official postgres, python and redis images, and for the image of examples/payments.
mmdebstrap --quiet --variant=essential --include=python3,python3-psycopg2,python3-redis,postgresql,redis-server,gosu \
    bookworm "$work/debian"
ln -s /usr/lib/postgresql/15/bin/{initdb,pg_isready,postgres} "$work/debian/usr/local/bin"
install /dev/stdin "$work/debian/usr/local/bin/docker-entrypoint.sh" <<'END'
#!/bin/sh -e
mkdir -p /var/run/postgresql
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    gosu postgres initdb --no-sync
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
    sync
fi
exec gosu postgres "$@" -h '*'
END
add_image postgres "$work/debian"
umoci tag --image "$layout:postgres" python:3-slim
umoci tag --image "$layout:postgres" payments
umoci tag --image "$layout:postgres" redis:7
umoci config --image "$layout:postgres" --tag postgres:15 --config.env PGDATA=/var/lib/postgresql/data

mkdir -p "$work"/musl/{bin,lib}
musl-gcc -Wall -Werror -o "$work/musl/bin/reach" tests/containers/reach.c
cp -L /lib/ld-musl-x86_64.so.1 "$work/musl/lib"
add_image musl "$work/musl"

tar -C "$layout" -cf "$work/images.tar" .
mv "$work/images.tar" "$archive"
