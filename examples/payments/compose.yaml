# A shop with a planted bug in its worker. docs/application-tutorial.md finds and fixes it.
name: payments

x-app: &app
  image: payments
  pull_policy: never
  restart: always
  volumes: [./shop.py:/shop.py:ro]
  depends_on:
    db:
      condition: service_healthy
    queue:
      condition: service_started

services:
  api:
    <<: *app
    # Only one service builds the image. With Docker's containerd store, two simultaneous builds of one name can fail.
    build: .
    command: python3 /shop.py api
    ports: ["8000:8000"]

  worker:
    <<: *app
    command: python3 /shop.py worker

  db:
    image: postgres:15
    restart: always
    # A power loss during startup can leave an empty lock file, with which PostgreSQL refuses to start.
    entrypoint: sh -c 'rm -f $$PGDATA/postmaster.pid /var/run/postgresql/.s.*; exec docker-entrypoint.sh postgres'
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
    healthcheck:
      test: pg_isready -h localhost
      interval: 1s
      retries: 30

  queue:
    image: redis:7
    restart: always
    command: redis-server --save "" --protected-mode no
