services:
  db:
    image: postgres:15
    environment:
      PGDATA: /data
    volumes: [data:/data]
    command:
      - sh
      - -ec
      - |
        PATH=$$PATH:$$(echo /usr/lib/postgresql/*/bin)
        chown postgres /data
        [ -e /data/PG_VERSION ] || gosu postgres initdb --auth-local peer
        exec gosu postgres postgres -h '*' -k /tmp
    healthcheck:
      test: gosu postgres /usr/lib/postgresql/*/bin/psql -h /tmp -c 'create table if not exists t ()'
      interval: 1s
  musl:
    image: musl
    user: "5"
    command: reach db 5432
    depends_on:
      db:
        condition: service_healthy
volumes:
  data:
