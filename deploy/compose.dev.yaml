# A development server for the other containers of a project. It accepts any credentials.
# Load or build the image first: docs/operations/containers.md
services:
  holdfast:
    image: holdfast:latest
    environment:
      HOLDFAST_DEV: "true"
      # Other containers come over the network. Whoever reaches this server may do everything.
      HOLDFAST_OPEN: "true"
      # Queues that are there from the start.
      # HOLDFAST_QUEUES: "orders,events.fifo"
    # On this machine alone. The web console is at http://127.0.0.1:4101.
    ports: ["127.0.0.1:4100:4100", "127.0.0.1:4101:4101"]
