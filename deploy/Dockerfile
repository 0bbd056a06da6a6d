# The base image for `squall job kubernetes`. Build it from the repository root:
#
#   docker build -f deploy/Dockerfile -t squall:latest .
#
# The built-in cluster and `squall check` need no special privileges. Programs and servers need ptrace and namespaces:
#
#   docker run --rm --cap-add SYS_PTRACE --cap-add SYS_ADMIN --security-opt seccomp=unconfined \
#       --security-opt apparmor=unconfined --security-opt systempaths=unconfined squall:latest doctor
#
# The image has no language runtimes. To test a program, add it to an image built `FROM squall:latest`.
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# The object-store feature lets soaks upload their results.
RUN cargo build --release --locked --features object-store

FROM debian:bookworm-slim
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /source/target/release/squall /usr/local/bin/squall
WORKDIR /work
ENTRYPOINT ["squall"]
CMD ["--help"]
