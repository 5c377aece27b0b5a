# Delays every start of the execution clients of compose.override.yaml. Read docs/guides/docker-compose.md first.
#
# A crashed client restarts without its latest blocks. If its op-node were still sequencing, it could replace those blocks, although
# they are published. The delay lets another server take over first. It is OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL plus 20 seconds.

x-client: &client
  # The shell is process 1, so without the trap it would ignore `docker compose stop`.
  entrypoint: [sh, -c, 'trap exit TERM; sleep 30 & wait; exec op-reth "$$@"', op-reth]

services:
  op-reth-1: *client
  op-reth-2: *client
  op-reth-3: *client
