# Stand-ins for official images, on the Debian system that .ci/images.sh makes.

FROM localhost/debian AS python
ENV PIP_BREAK_SYSTEM_PACKAGES=1
CMD ["python3"]

FROM localhost/debian AS redis
HEALTHCHECK --interval=1s CMD redis-cli ping
CMD ["redis-server"]

FROM localhost/debian AS postgres
RUN cd /usr/lib/postgresql/15/bin && ln -s "$PWD/initdb" "$PWD/pg_isready" "$PWD/postgres" /usr/local/bin
COPY docker-entrypoint.sh /usr/local/bin/
ENV PGDATA=/var/lib/postgresql/data
STOPSIGNAL SIGINT
CMD ["docker-entrypoint.sh", "postgres"]
