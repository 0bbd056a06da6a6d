#!/bin/sh -e
mkdir -p /var/run/postgresql
if [ ! -e "$PGDATA/PG_VERSION" ]; then
    gosu postgres initdb --no-sync
    echo "host all all all trust" >>"$PGDATA/pg_hba.conf"
    sync
fi
exec gosu postgres "$@" -h '*'
