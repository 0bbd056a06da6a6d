# The image that indexed-job.yaml names. Build it from the root of the project:
#
#   docker build -f deploy/Dockerfile -t squall:latest .
#
# The built-in cluster and `squall check` need no special rights. Programs and servers need ptrace and namespaces:
#
#   docker run --rm --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt seccomp=unconfined \
#       --security-opt apparmor=unconfined --security-opt systempaths=unconfined squall:latest doctor
#
# The image has no language runtimes. To test a program, begin an image with `FROM squall:latest` and add it there.
FROM rust:1-bookworm AS build
WORKDIR /source
COPY . .
# The feature lets soaks copy their results to an object store.
RUN cargo build --release --locked --features object-store

FROM debian:bookworm-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/squall /usr/local/bin/squall
WORKDIR /work
ENTRYPOINT ["squall"]
CMD ["--help"]
