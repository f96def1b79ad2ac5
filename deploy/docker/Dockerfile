# Two images with the same files: `interlock`, and `web3signer` in place of consensys/web3signer. Build from the root of the repository:
#   docker build -f deploy/docker/Dockerfile -t interlock .
#   docker build -f deploy/docker/Dockerfile -t interlock-web3signer --target web3signer .
# podman 4.3 needs `--build-arg BINARY=built` as well: it takes the default below for the name of an image.
# With a binary that is there already, and with bases from somewhere else (what `cargo xtask release` and `deploy/docker/try` do):
#   docker build -f deploy/docker/Dockerfile -t interlock --build-arg BINARY=given --build-arg BASE=... .
ARG BASE=debian:bookworm-slim
ARG RUST=rust:1.100-slim-bookworm
# `built` from the sources, or `given` as deploy/docker/interlock, with interlock-signer and interlock-chaos beside it.
ARG BINARY=built

FROM ${RUST} AS built
WORKDIR /source
# What `interlock --version` shows: the sources come without git.
ARG INTERLOCK_COMMIT
ARG SOURCE_DATE_EPOCH
COPY . .
RUN cargo build --locked --profile dist --package interlock-cli && \
    cp target/dist/interlock target/dist/interlock-signer target/dist/interlock-chaos /

FROM scratch AS given
COPY deploy/docker/interlock* /

FROM ${BINARY} AS binary

# A complete Debian, with apt: eth-docker builds its own image on top of this one, and installs packages there.
FROM ${BASE} AS files
# The date of new users.
ARG SOURCE_DATE_EPOCH
# tc is for the delays of deploy/compose, curl for health checks of compose files. In some bases all are there already.
RUN { command -v tc && command -v curl && [ -e /etc/ssl/certs/ca-certificates.crt ]; } || \
    { apt-get update && apt-get install -y --no-install-recommends ca-certificates curl iproute2 && \
      rm -rf /var/lib/apt/lists/*; }
# web3signer is another name of the same user. eth-docker gives it another number, and with it the files in its home.
# All users can read /etc/interlock: charts choose their own numbers. A private key there has its own mode.
# Scripts copy `migrations` for the database of Web3Signer. There is no database here, so the folder is empty.
RUN useradd --system --uid 7400 --user-group --home-dir /var/lib/interlock interlock && \
    groupadd --system --non-unique --gid 7400 web3signer && \
    useradd --system --non-unique --uid 7400 --gid web3signer --home-dir /var/lib/interlock web3signer && \
    install -d -o interlock -g interlock -m 0700 /var/lib/interlock && \
    install -d -m 0755 /etc/interlock && \
    install -d /opt/web3signer/bin /opt/web3signer/migrations/postgresql && \
    printf '#!/bin/sh\nexec /usr/bin/interlock-signer web3signer "$@"\n' >/opt/web3signer/bin/web3signer && \
    chmod 755 /opt/web3signer/bin/web3signer
COPY --from=binary /interlock* /usr/bin/
# If only `interlock` was given, it runs the same signer.
RUN [ -e /usr/bin/interlock-signer ] || \
    { printf '#!/bin/sh\n[ "$1" = web3signer ] || set -- signer "$@"\nexec /usr/bin/interlock "$@"\n' >/usr/bin/interlock-signer && \
      chmod 755 /usr/bin/interlock-signer; }
# A program that does not start here is found now.
RUN interlock -V && interlock-signer -V
# In place of Web3Signer's image, which listens on all addresses. Only the command `web3signer` reads these.
ENV WEB3SIGNER_HTTP_LISTEN_HOST=0.0.0.0 WEB3SIGNER_METRICS_HOST=0.0.0.0
# What a burst or a snapshot needed goes back to the system afterwards (docs/operating/sizing.md).
ENV MALLOC_ARENA_MAX=2 MALLOC_MMAP_THRESHOLD_=131072 MALLOC_TRIM_THRESHOLD_=131072
STOPSIGNAL SIGTERM

# No VOLUME: what an image on top of this one changes in a volume is lost.
FROM files AS web3signer
USER web3signer
WORKDIR /opt/web3signer
EXPOSE 9000 9001
ENTRYPOINT ["/usr/bin/interlock-signer", "web3signer"]

# The last one is built by default.
FROM files AS interlock
USER interlock
# State lives here, and outlives the container only as a volume. A node whose data are gone does not start; it is never
# formatted by itself.
VOLUME /var/lib/interlock
EXPOSE 7400 7401 7402 7403 9000 9001
ENTRYPOINT ["/usr/bin/interlock"]
CMD ["--help"]
