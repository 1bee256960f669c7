# Three nodes of one cluster on one machine, to try it out. Load or build the image first: docs/operations/containers.md. The secrets
# come from the environment: HOLDFAST_CLUSTER_SECRET (32 bytes or more), HOLDFAST_ADMIN_TOKEN and HOLDFAST_SEAL_KEY. The keys of clients
# ([[key]]) are in a file holdfast.toml beside this one, which the server's user must be able to read and nobody else should:
# chown 65532 holdfast.toml && chmod 0400 holdfast.toml
# Each node serves the web console, which asks for HOLDFAST_ADMIN_TOKEN: http://127.0.0.1:4101 for the first.
x-node: &node
  image: holdfast:latest
  command: ["serve", "--config", "/etc/holdfast/holdfast.toml", "--data-dir", "/var/lib/holdfast"]
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  healthcheck:
    test: ["CMD", "holdfast", "health"]
    interval: 10s
    timeout: 5s
    start_period: 60s
  # A leader hands over first.
  stop_grace_period: 30s

x-environment: &environment
  HOLDFAST_BIND: "0.0.0.0"
  HOLDFAST_CLUSTER_LISTEN: "0.0.0.0:7901"
  HOLDFAST_CLUSTER_SEEDS: "node-1:7901,node-2:7901,node-3:7901"
  HOLDFAST_CLUSTER_SECRET: "${HOLDFAST_CLUSTER_SECRET:?set a secret of 32 bytes or more}"
  HOLDFAST_ADMIN_TOKEN: "${HOLDFAST_ADMIN_TOKEN:?set an operator token}"
  HOLDFAST_SEAL_KEY: "${HOLDFAST_SEAL_KEY:?set the key that encrypts the data, from openssl rand -hex 32, and keep it}"
  # Optional: the token with which Prometheus reads /metrics.
  HOLDFAST_VIEWER_TOKEN:

services:
  node-1:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_CLUSTER_ADVERTISE: "node-1:7901"
    ports: ["4100:4100", "127.0.0.1:4101:4101"]
    volumes: ["data-1:/var/lib/holdfast", "./holdfast.toml:/etc/holdfast/holdfast.toml:ro"]
  node-2:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_CLUSTER_ADVERTISE: "node-2:7901"
    ports: ["4200:4100", "127.0.0.1:4201:4101"]
    volumes: ["data-2:/var/lib/holdfast", "./holdfast.toml:/etc/holdfast/holdfast.toml:ro"]
  node-3:
    <<: *node
    environment:
      <<: *environment
      HOLDFAST_CLUSTER_ADVERTISE: "node-3:7901"
    ports: ["4300:4100", "127.0.0.1:4301:4101"]
    volumes: ["data-3:/var/lib/holdfast", "./holdfast.toml:/etc/holdfast/holdfast.toml:ro"]

volumes:
  data-1:
  data-2:
  data-3:
