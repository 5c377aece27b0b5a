# Runs three op-conductors on generated Raft state, and a watcher for each. Read docs/guides/docker-compose.md first.
#
# Define your op-nodes and execution clients in compose.override.yaml. compose.stubs.yaml has stand-ins for experiments.

x-sequencer: &sequencer
  image: ${OP_CONDUCTOR_IMAGE:-us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4}
  # Both programs must run as the same user, because only the owner of the databases can read them.
  user: &owner ${OWNER:?set OWNER to UID:GID in the file .env}
  restart: unless-stopped
  # The RPC API has no authentication, so only this host may reach it. Docker chooses the port, and rpc.sh finds it.
  ports: ["127.0.0.1::8547"]
  # The option z lets the containers share the files on a host with SELinux.
  volumes:
    # --raft.storage.dir must be the parent of the <server id>/ directories.
    - ./work/raft-state:/data:z
    - ./work/rollup.json:/rollup.json:ro,z

x-settings: &settings
  OP_CONDUCTOR_RAFT_STORAGE_DIR: /data
  OP_CONDUCTOR_RAFT_BOOTSTRAP: "false"
  OP_CONDUCTOR_CONSENSUS_ADDR: 0.0.0.0
  OP_CONDUCTOR_CONSENSUS_PORT: "50050"
  OP_CONDUCTOR_RPC_ADDR: 0.0.0.0
  OP_CONDUCTOR_RPC_PORT: "8547"
  OP_CONDUCTOR_ROLLUP_CONFIG: /rollup.json
  OP_CONDUCTOR_HEALTHCHECK_INTERVAL: "1"
  OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL: "10"
  OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT: "1"

# A watcher saves and replays the blocks that its execution client has lost. No service depends on it.
x-watcher: &watcher
  image: &init-image ${OP_CONDUCTOR_INIT_IMAGE:-op-conductor-init:local}
  user: *owner
  restart: unless-stopped
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  volumes:
    - ./work/raft-state:/data:ro,z
    # Create this directory first. Otherwise, Docker creates it for root, and the watchers cannot save blocks.
    - ./work/raft-state-replay:/data-replay:z

# A watcher is unhealthy if it cannot save blocks or has no recent record.
x-watcher-check: &watcher-check
  interval: 30s
  retries: 2

services:
  sequencer-1:
    <<: *sequencer
    environment:
      <<: *settings
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-1
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-1:50050
      OP_CONDUCTOR_NODE_RPC: http://op-node-1:8545
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-1:8545

  sequencer-2:
    <<: *sequencer
    environment:
      <<: *settings
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-2
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-2:50050
      OP_CONDUCTOR_NODE_RPC: http://op-node-2:8545
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-2:8545

  sequencer-3:
    <<: *sequencer
    environment:
      <<: *settings
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-3
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-3:50050
      OP_CONDUCTOR_NODE_RPC: http://op-node-3:8545
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-3:8545

  replay-1:
    <<: *watcher
    command: [replay, --watch, /data/sequencer-1]
    healthcheck:
      <<: *watcher-check
      test: [CMD, /op-conductor-init, replay, --check-watcher, /data/sequencer-1]
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-1:8547
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-1:8545
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-1:8545

  replay-2:
    <<: *watcher
    command: [replay, --watch, /data/sequencer-2]
    healthcheck:
      <<: *watcher-check
      test: [CMD, /op-conductor-init, replay, --check-watcher, /data/sequencer-2]
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-2:8547
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-2:8545
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-2:8545

  replay-3:
    <<: *watcher
    command: [replay, --watch, /data/sequencer-3]
    healthcheck:
      <<: *watcher-check
      test: [CMD, /op-conductor-init, replay, --check-watcher, /data/sequencer-3]
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-3:8547
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-3:8545
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-3:8545

  # The profile keeps `docker compose up` from starting this service. Use it with `docker compose run --rm`.
  op-conductor-init:
    image: *init-image
    profiles: [tools]
    user: *owner
    working_dir: /work
    volumes:
      - ./work:/work:z
      - ./config.toml:/config.toml:ro,z
