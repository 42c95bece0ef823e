# Container image of a node. Build it in a source checkout, on any system that runs Docker:
#
#   docker build -t apexkv -f src/deploy/Dockerfile .                or: apexkv deploy docker | docker build -t apexkv -f - .
#
# If the build context is a directory with the two Linux binaries, such as /usr/local/bin, they are copied and nothing is compiled.
#
# A single trial node, without TLS or users, reachable only from this machine:
#
#   docker run --rm -p 127.0.0.1:9001:9001 -p 127.0.0.1:10001:10001 -e APEXKV_ID=localhost:8001 -e APEXKV_INSECURE=1 apexkv
#
# Three nodes:
#
#   apexkv certs nodes n1:8001 n2:8001 n3:8001 && chown -R 10001 certs/n?-8001
#   docker network create kv
#   docker run -d --name n1 --hostname n1 --network kv -v n1:/var/lib/apexkv -v ./certs/n1-8001:/tls:ro \
#     -e APEXKV_TLS_DIR=/tls -e APEXKV_PEERS=n1:8001,n2:8001,n3:8001 apexkv
#   and the same for n2 and n3
#
# For the etcd API, add -e APEXKV_LISTEN_ETCD=[::]:2379.
#
# Set the TLS directory in the environment, not in a config file: the health check needs it too.

# Both stages are Debian 12, so they have the same C library. Binaries built on a newer system may need a newer image.
FROM docker.io/library/rust:1.95-bookworm AS build
WORKDIR /source
COPY . .
RUN mkdir -p /out/bin /out/state && \
    if [ -f Cargo.toml ]; then cargo build --release --locked -p apexkv -p apexkv-client --bins && cd target/release; fi && \
    cp apexkv apexkv-client /out/bin/

# The C library and certificates; no shell.
FROM gcr.io/distroless/cc-debian12
COPY --from=build /out/bin/ /usr/local/bin/
# A new volume inherits the owner of this directory. With some builders, WORKDIR alone would make it root's.
COPY --from=build --chown=10001:10001 /out/state /var/lib/apexkv
USER 10001:10001
WORKDIR /var/lib/apexkv
VOLUME /var/lib/apexkv
# `::` is every address that the container has, IPv4 and IPv6.
ENV APEXKV_DATA_DIR=/var/lib/apexkv/data APEXKV_LISTEN=::
# Peers, clients, and HTTP for health, metrics and status.
EXPOSE 8001 9001 10001
# The client binary is included for this check and for `docker exec`.
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s CMD ["/usr/local/bin/apexkv-client", "ping"]
ENTRYPOINT ["/usr/local/bin/apexkv"]
