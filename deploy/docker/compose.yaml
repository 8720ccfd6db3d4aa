# Three nodes with TLS on one machine: see deploy/README.md.
name: cartwheel

x-image: &image
  image: cartwheel
  pull_policy: never
  read_only: true
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *image
  cap_drop: [ALL]
  depends_on:
    init: { condition: service_completed_successfully }
  environment:
    CARTWHEEL_LISTEN__REDIS: "[::]:7403"
    CARTWHEEL_LISTEN__DYNAMODB: "[::]:7404"
  # The node sizes its caches by this limit.
  mem_limit: 1g
  ulimits:
    nofile: 262144
  # A decommissioned node exits with 0, and stays stopped.
  restart: on-failure
  # A drain takes up to listen.drain_ms and 24 s, and then the node closes its store.
  stop_grace_period: 2m
  healthcheck:
    test: [CMD, curl, -fsS, --cacert, /etc/cartwheel/ca.crt, "https://localhost:7402/health/ready"]
    interval: 5s
    timeout: 3s
    start_period: 2m

services:
  # Creates the cluster's files at the first start. Each node gets a volume with only its own key.
  init:
    <<: *image
    user: root
    network_mode: none
    tmpfs: [/tmp]
    entrypoint: [sh, -euc]
    command:
      - |
        [ ! -e /config/ca/complete ] || exit 0
        if [ -e /config/node-1/cartwheel.toml ]; then
          echo "The volume ca is incomplete, but the nodes have files: they are not replaced." >&2
          exit 1
        fi
        cartwheel cluster init --tls --dir /tmp/new node-1 node-2 node-3
        cp -a /tmp/new/* /config/
        chown -R 7400:7400 /config/*
        touch /config/ca/complete
    volumes:
      - ca:/config/ca
      - admin:/config/admin
      - config-1:/config/node-1
      - config-2:/config/node-2
      - config-3:/config/node-3

  node-1:
    <<: *node
    ports: ["127.0.0.1:7400:7400", "127.0.0.1:7402:7402", "127.0.0.1:7403:7403", "127.0.0.1:7404:7404"]
    volumes: ["config-1:/etc/cartwheel:ro", "data-1:/var/lib/cartwheel"]

  node-2:
    <<: *node
    ports: ["127.0.0.1:7410:7400", "127.0.0.1:7412:7402", "127.0.0.1:7413:7403", "127.0.0.1:7414:7404"]
    volumes: ["config-2:/etc/cartwheel:ro", "data-2:/var/lib/cartwheel"]

  node-3:
    <<: *node
    ports: ["127.0.0.1:7420:7400", "127.0.0.1:7422:7402", "127.0.0.1:7423:7403", "127.0.0.1:7424:7404"]
    volumes: ["config-3:/etc/cartwheel:ro", "data-3:/var/lib/cartwheel"]

  # The command line, as the user admin: docker compose run --rm cli health
  cli:
    <<: *image
    profiles: [cli]
    cap_drop: [ALL]
    command: [status]
    environment:
      CARTWHEEL_ENDPOINTS: node-1:7400,node-2:7400,node-3:7400
      CARTWHEEL_TLS: /etc/cartwheel
    volumes: ["admin:/etc/cartwheel:ro"]

volumes:
  ca:
  admin:
  config-1:
  config-2:
  config-3:
  data-1:
  data-2:
  data-3:
