# Three instances over one Redis on one machine, to try it out. Load or build the image first: docs/operations/containers.md. The
# secrets come from the environment: HOLDFAST_ADMIN_TOKEN, HOLDFAST_SEAL_KEY and HOLDFAST_REDIS_PASSWORD.
# Each instance serves the web console, which asks for HOLDFAST_ADMIN_TOKEN: http://127.0.0.1:4101 for the first.
x-instance: &instance
  image: holdfast:latest
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  depends_on: [redis]
  environment:
    HOLDFAST_REDIS_URL: "redis://redis:6379"
    HOLDFAST_REDIS_PASSWORD: "${HOLDFAST_REDIS_PASSWORD:?set a password for Redis}"
    HOLDFAST_CLUSTER_LISTEN: "0.0.0.0:7901"
    HOLDFAST_ADMIN_TOKEN: "${HOLDFAST_ADMIN_TOKEN:?set an operator token}"
    HOLDFAST_SEAL_KEY: "${HOLDFAST_SEAL_KEY:?set the key that encrypts the data, from openssl rand -hex 32, and keep it}"
    # Optional: the token with which Prometheus reads /metrics.
    HOLDFAST_VIEWER_TOKEN:
  # Life, not readiness: an instance must not be restarted while Redis is away.
  healthcheck:
    test: ["CMD", "holdfast", "health"]
    interval: 10s
    timeout: 5s
    start_period: 60s
  # An owner hands over its partitions first.
  stop_grace_period: 30s

services:
  redis:
    image: docker.io/library/redis:7.2
    # Holdfast needs every answer on disk. It refuses sends before maxmemory is reached.
    command: [
      redis-server, --dir, /data, --appendonly, "yes", --appendfsync, always, --maxmemory, 1gb, --maxmemory-policy, noeviction,
      --requirepass, "${HOLDFAST_REDIS_PASSWORD:?set a password for Redis}",
    ]
    restart: unless-stopped
    volumes: ["redis:/data"]
  instance-1:
    <<: *instance
    ports: ["4100:4100", "127.0.0.1:4101:4101"]
    volumes: ["data-1:/var/lib/holdfast"]
  instance-2:
    <<: *instance
    ports: ["4200:4100", "127.0.0.1:4201:4101"]
    volumes: ["data-2:/var/lib/holdfast"]
  instance-3:
    <<: *instance
    ports: ["4300:4100", "127.0.0.1:4301:4101"]
    volumes: ["data-3:/var/lib/holdfast"]

volumes:
  redis:
  data-1:
  data-2:
  data-3:
