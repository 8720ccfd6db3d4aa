# Build from the root of the repository: docker build -f deploy/docker/Dockerfile -t cartwheel .

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# `make release` installs libclang, and links RocksDB statically. The caches spare later builds its compilation.
RUN --mount=type=cache,target=/root/.cache/cartwheel \
    --mount=type=cache,target=/usr/local/cargo/registry \
    --mount=type=cache,target=/src/target \
    make release && install -s target/release/cartwheel /usr/local/bin/cartwheel

FROM debian:bookworm-slim
# curl is for health checks, and ca-certificates for backups in S3.
# Debian drops superseded versions, so a pinned one would break the build.
# hadolint ignore=DL3008
RUN apt-get update \
    && apt-get install -y --no-install-recommends ca-certificates curl libstdc++6 \
    && rm -rf /var/lib/apt/lists/* \
    && groupadd --gid 7400 cartwheel \
    && useradd --uid 7400 --gid 7400 --no-create-home --home-dir /var/lib/cartwheel --shell /usr/sbin/nologin cartwheel \
    && install -d -o cartwheel -g cartwheel -m 0700 /etc/cartwheel /var/lib/cartwheel
COPY --from=build /usr/local/bin/cartwheel /usr/local/bin/cartwheel

# By number, so that Kubernetes can tell that it is not root.
USER 7400:7400
WORKDIR /var/lib/cartwheel
VOLUME /var/lib/cartwheel
# Clients, other nodes, HTTP, Redis, DynamoDB.
EXPOSE 7400 7401 7402 7403 7404
ENTRYPOINT ["cartwheel"]
CMD ["serve", "--config", "/etc/cartwheel/cartwheel.toml"]
