# Three nodes on one machine, with TLS and a login. Needs Docker Engine 26. See docs/containers.md.
#
#   docker compose up --wait
#   docker compose exec n1 apexkv-client user add shop --grant read-write:shop/
#   docker compose cp renew:/var/lib/apexkv/certs/ca.pem .
#
# Other services connect to apexkv:6379, and programs on this machine to localhost:6379, 6380 or 6381.

x-image: &image ${APEXKV_IMAGE:-apexkv}

x-settings: &settings
  APEXKV_PEERS: n1:8001,n2:8001,n3:8001
  APEXKV_TLS_DIR: /tls
  # If all data volumes are lost, the nodes wait for a restore instead of serving an empty store.
  APEXKV_FOUNDED_FILE: /tls/founded
  APEXKV_LISTEN_REDIS: "[::]:6379"
  APEXKV_REDIS_ROLE: master
  # For apexkv-client, in the health check and in `docker compose exec`.
  APEXKV_ENDPOINTS: localhost:9001
  APEXKV_USER: root
  APEXKV_SECRET_FILE: /tls/root.secret

x-node: &node
  image: *image
  restart: unless-stopped
  stop_grace_period: 30s
  depends_on:
    certs: {condition: service_completed_successfully}
  networks:
    default: {aliases: [apexkv]}
  healthcheck:
    # Unlike the image's ping, a read needs a leader.
    test: [CMD, /usr/local/bin/apexkv-client, count, health-check/]
    interval: 5s
    timeout: 10s
    start_period: 2m

x-certs: &certs
  image: *image
  # Add --also for each further name under which clients reach the nodes.
  entrypoint: [/usr/local/bin/apexkv, certs, nodes, "n1:8001,n2:8001,n3:8001", --also, apexkv]
  network_mode: none
  healthcheck: {disable: true}
  # A new volume belongs to the image's user only if it is mounted at this path.
  volumes: ["certs:/var/lib/apexkv"]

services:
  # Creates the CA and the root secret once, and new certificates at every `up`. No node mounts the CA's key.
  certs: *certs

  # Renews the certificates if there is no `up` for months.
  renew:
    <<: *certs
    command: [--keep-renewing]
    # As process 1, the command would ignore the signal to stop.
    init: true
    restart: unless-stopped
    # `up --wait` fails if a running service has disabled its check. There is nothing to probe: a failed renewal ends the process.
    healthcheck: {test: [CMD, /usr/local/bin/apexkv, --version], interval: 5s}
    depends_on:
      certs: {condition: service_completed_successfully}

  n1:
    <<: *node
    environment:
      <<: *settings
      APEXKV_ID: n1:8001
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:9001:9001", "127.0.0.1:10001:10001"]
    volumes:
      - n1:/var/lib/apexkv
      - {type: volume, source: certs, target: /tls, volume: {subpath: certs/n1-8001, nocopy: true}}

  n2:
    <<: *node
    environment:
      <<: *settings
      APEXKV_ID: n2:8001
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:9002:9001", "127.0.0.1:10002:10001"]
    volumes:
      - n2:/var/lib/apexkv
      - {type: volume, source: certs, target: /tls, volume: {subpath: certs/n2-8001, nocopy: true}}

  n3:
    <<: *node
    environment:
      <<: *settings
      APEXKV_ID: n3:8001
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:9003:9001", "127.0.0.1:10003:10001"]
    volumes:
      - n3:/var/lib/apexkv
      - {type: volume, source: certs, target: /tls, volume: {subpath: certs/n3-8001, nocopy: true}}

  # Connections to proxy:6379 outlive any node; see docs/proxy.md. After copying ca.pem, run `docker compose up --wait proxy`.
  proxy:
    image: *image
    profiles: [proxy]
    # This port has no TLS, so do not publish it.
    command: [proxy, --endpoints, "apexkv:9001", --tls-dir, /tls, --listen, "proxy:6379", --insecure, --listen-admin, "proxy:10379"]
    restart: unless-stopped
    stop_grace_period: 30s
    # Checks that this container reaches a node, and that ca.pem is the cluster's. The image has no client for the proxy's own ports.
    healthcheck:
      test: [CMD, /usr/local/bin/apexkv-client, --endpoints, "apexkv:9001", --tls-dir, /tls, ping]
      timeout: 10s
    volumes:
      - {type: bind, source: ./ca.pem, target: /tls/ca.pem, read_only: true}

volumes:
  certs:
  n1:
  n2:
  n3:

# A node that has lost its volume rejoins by itself after 30 s. If all three have lost theirs, they stay unhealthy
# instead of serving an empty store: their `--founded-file`, in the volume `certs`, says that a cluster has existed.
#
# Take backups with `docker compose exec -T n1 apexkv-client backup - > kv-$(date +%s).backup`. These commands restore
# one. They refuse a volume that has data, so to go back in time, run them in a new project.
#
#   now=$(date -u +%FT%TZ)
#   docker compose stop &&
#     docker compose run --rm -T n1 restore - --now $now < FILE &&
#     docker compose run --rm -T n2 restore - --now $now < FILE &&
#     docker compose run --rm -T n3 restore - --now $now < FILE &&
#     docker compose up --wait
#
# If one node still has its data, back it up first (see docs/backup.md), and then remove its volume. To delete all data
# and the CA, run `docker compose --profile proxy down --volumes`.
