#!/bin/sh -e
mkdir -p /var/run/postgresql
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    gosu postgres initdb
    # As in the official image, nothing syncs this line.
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
fi
exec gosu postgres "$@" -h '*'
