# Container image of a node. Build it in a source checkout, on any system that runs Docker:
#
#   docker build -t apexkv -f src/deploy/Dockerfile .                or: apexkv deploy docker | docker build -t apexkv -f - .
#
# If the build context is a directory with the two Linux binaries, such as /usr/local/bin, they are copied and nothing is compiled.
#
# docs/containers.md says how to run the image.

# Both stages are Debian 13, so they have the same C library. Binaries built on a newer system may need a newer image.
FROM docker.io/library/rust:1.100-trixie AS build
WORKDIR /source
COPY . .
RUN mkdir -p /out/bin /out/state && \
    if [ -f Cargo.toml ]; then cargo build --release --locked -p apexkv -p apexkv-client --bins && cd target/release; fi && \
    cp apexkv apexkv-client /out/bin/

# The C library and certificates; no shell.
FROM gcr.io/distroless/cc-debian13
COPY --from=build /out/bin/ /usr/local/bin/
# A new volume inherits the owner of this directory. With some builders, WORKDIR alone would make it root's.
COPY --from=build --chown=10001:10001 /out/state /var/lib/apexkv
USER 10001:10001
WORKDIR /var/lib/apexkv
VOLUME /var/lib/apexkv
# `::` is every address that the container has, IPv4 and IPv6.
ENV APEXKV_DATA_DIR=/var/lib/apexkv/data APEXKV_LISTEN=::
# Only a node without an id, peers and certificates sets itself up here. An id, a Redis port or a CMD would change all other containers.
ENV APEXKV_SETUP_DIR=/var/lib/apexkv/setup
# Redis clients, peers, all clients, and HTTP for health, metrics and status.
EXPOSE 6379 8001 9001 10001
# The client binary is included for this check and for `docker exec`.
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s CMD ["/usr/local/bin/apexkv-client", "ping"]
ENTRYPOINT ["/usr/local/bin/apexkv"]
