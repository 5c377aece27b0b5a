name: docker
services:
  op-conductor-init:
    profiles:
      - tools
    image: op-conductor-init:local
    networks:
      default: null
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work
        target: /work
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/config.toml
        target: /config.toml
        read_only: true
        bind:
          selinux: z
    working_dir: /work
  replay-1:
    cap_drop:
      - ALL
    command:
      - replay
      - --watch
      - /data/sequencer-1
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-1:8547
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-1:8545
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-1:8545
    healthcheck:
      test:
        - CMD
        - /op-conductor-init
        - replay
        - --check-watcher
        - /data/sequencer-1
      interval: 30s
      retries: 2
    image: op-conductor-init:local
    networks:
      default: null
    read_only: true
    restart: unless-stopped
    security_opt:
      - no-new-privileges:true
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        read_only: true
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/raft-state-replay
        target: /data-replay
        bind:
          selinux: z
  replay-2:
    cap_drop:
      - ALL
    command:
      - replay
      - --watch
      - /data/sequencer-2
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-2:8547
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-2:8545
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-2:8545
    healthcheck:
      test:
        - CMD
        - /op-conductor-init
        - replay
        - --check-watcher
        - /data/sequencer-2
      interval: 30s
      retries: 2
    image: op-conductor-init:local
    networks:
      default: null
    read_only: true
    restart: unless-stopped
    security_opt:
      - no-new-privileges:true
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        read_only: true
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/raft-state-replay
        target: /data-replay
        bind:
          selinux: z
  replay-3:
    cap_drop:
      - ALL
    command:
      - replay
      - --watch
      - /data/sequencer-3
    environment:
      OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC: http://sequencer-3:8547
      OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC: http://op-reth-3:8545
      OP_CONDUCTOR_INIT_REPLAY_NODE_RPC: http://op-node-3:8545
    healthcheck:
      test:
        - CMD
        - /op-conductor-init
        - replay
        - --check-watcher
        - /data/sequencer-3
      interval: 30s
      retries: 2
    image: op-conductor-init:local
    networks:
      default: null
    read_only: true
    restart: unless-stopped
    security_opt:
      - no-new-privileges:true
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        read_only: true
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/raft-state-replay
        target: /data-replay
        bind:
          selinux: z
  sequencer-1:
    depends_on:
      stub-1:
        condition: service_started
        required: true
    environment:
      OP_CONDUCTOR_CONSENSUS_ADDR: 0.0.0.0
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-1:50050
      OP_CONDUCTOR_CONSENSUS_PORT: "50050"
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-1:8545
      OP_CONDUCTOR_HEALTHCHECK_INTERVAL: "1"
      OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT: "1"
      OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL: "10"
      OP_CONDUCTOR_NODE_RPC: http://op-node-1:8545
      OP_CONDUCTOR_RAFT_BOOTSTRAP: "false"
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-1
      OP_CONDUCTOR_RAFT_STORAGE_DIR: /data
      OP_CONDUCTOR_ROLLUP_CONFIG: /rollup.json
      OP_CONDUCTOR_RPC_ADDR: 0.0.0.0
      OP_CONDUCTOR_RPC_PORT: "8547"
    image: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4
    networks:
      default: null
    ports:
      - mode: ingress
        host_ip: 127.0.0.1
        target: 8547
        protocol: tcp
    restart: unless-stopped
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/rollup.json
        target: /rollup.json
        read_only: true
        bind:
          selinux: z
  sequencer-2:
    depends_on:
      stub-2:
        condition: service_started
        required: true
    environment:
      OP_CONDUCTOR_CONSENSUS_ADDR: 0.0.0.0
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-2:50050
      OP_CONDUCTOR_CONSENSUS_PORT: "50050"
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-2:8545
      OP_CONDUCTOR_HEALTHCHECK_INTERVAL: "1"
      OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT: "1"
      OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL: "10"
      OP_CONDUCTOR_NODE_RPC: http://op-node-2:8545
      OP_CONDUCTOR_RAFT_BOOTSTRAP: "false"
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-2
      OP_CONDUCTOR_RAFT_STORAGE_DIR: /data
      OP_CONDUCTOR_ROLLUP_CONFIG: /rollup.json
      OP_CONDUCTOR_RPC_ADDR: 0.0.0.0
      OP_CONDUCTOR_RPC_PORT: "8547"
    image: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4
    networks:
      default: null
    ports:
      - mode: ingress
        host_ip: 127.0.0.1
        target: 8547
        protocol: tcp
    restart: unless-stopped
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/rollup.json
        target: /rollup.json
        read_only: true
        bind:
          selinux: z
  sequencer-3:
    depends_on:
      stub-3:
        condition: service_started
        required: true
    environment:
      OP_CONDUCTOR_CONSENSUS_ADDR: 0.0.0.0
      OP_CONDUCTOR_CONSENSUS_ADVERTISED: sequencer-3:50050
      OP_CONDUCTOR_CONSENSUS_PORT: "50050"
      OP_CONDUCTOR_EXECUTION_RPC: http://op-reth-3:8545
      OP_CONDUCTOR_HEALTHCHECK_INTERVAL: "1"
      OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT: "1"
      OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL: "10"
      OP_CONDUCTOR_NODE_RPC: http://op-node-3:8545
      OP_CONDUCTOR_RAFT_BOOTSTRAP: "false"
      OP_CONDUCTOR_RAFT_SERVER_ID: sequencer-3
      OP_CONDUCTOR_RAFT_STORAGE_DIR: /data
      OP_CONDUCTOR_ROLLUP_CONFIG: /rollup.json
      OP_CONDUCTOR_RPC_ADDR: 0.0.0.0
      OP_CONDUCTOR_RPC_PORT: "8547"
    image: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4
    networks:
      default: null
    ports:
      - mode: ingress
        host_ip: 127.0.0.1
        target: 8547
        protocol: tcp
    restart: unless-stopped
    user: 1000:1000
    volumes:
      - type: bind
        source: /srv/op-conductor/work/raft-state
        target: /data
        bind:
          selinux: z
      - type: bind
        source: /srv/op-conductor/work/rollup.json
        target: /rollup.json
        read_only: true
        bind:
          selinux: z
  stub-1:
    command:
      - --addr
      - 0.0.0.0:8545
      - --head-file
      - /head.ssz
    image: op-conductor-init/stub:latest
    networks:
      default:
        aliases:
          - op-node-1
          - op-reth-1
    volumes:
      - type: bind
        source: /srv/op-conductor/work/head.ssz
        target: /head.ssz
        read_only: true
        bind:
          selinux: z
  stub-2:
    command:
      - --addr
      - 0.0.0.0:8545
      - --head-file
      - /head.ssz
    image: op-conductor-init/stub:latest
    networks:
      default:
        aliases:
          - op-node-2
          - op-reth-2
    volumes:
      - type: bind
        source: /srv/op-conductor/work/head.ssz
        target: /head.ssz
        read_only: true
        bind:
          selinux: z
  stub-3:
    command:
      - --addr
      - 0.0.0.0:8545
      - --head-file
      - /head.ssz
    image: op-conductor-init/stub:latest
    networks:
      default:
        aliases:
          - op-node-3
          - op-reth-3
    volumes:
      - type: bind
        source: /srv/op-conductor/work/head.ssz
        target: /head.ssz
        read_only: true
        bind:
          selinux: z
networks:
  default:
    name: docker_default
x-sequencer:
  image: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4
  ports:
    - 127.0.0.1::8547
  restart: unless-stopped
  user: 1000:1000
  volumes:
    - ./work/raft-state:/data:z
    - ./work/rollup.json:/rollup.json:ro,z
x-settings:
  OP_CONDUCTOR_CONSENSUS_ADDR: 0.0.0.0
  OP_CONDUCTOR_CONSENSUS_PORT: "50050"
  OP_CONDUCTOR_HEALTHCHECK_INTERVAL: "1"
  OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT: "1"
  OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL: "10"
  OP_CONDUCTOR_RAFT_BOOTSTRAP: "false"
  OP_CONDUCTOR_RAFT_STORAGE_DIR: /data
  OP_CONDUCTOR_ROLLUP_CONFIG: /rollup.json
  OP_CONDUCTOR_RPC_ADDR: 0.0.0.0
  OP_CONDUCTOR_RPC_PORT: "8547"
x-stub:
  command:
    - --addr
    - 0.0.0.0:8545
    - --head-file
    - /head.ssz
  image: op-conductor-init/stub:latest
  volumes:
    - ./work/head.ssz:/head.ssz:ro,z
x-watcher:
  cap_drop:
    - ALL
  image: op-conductor-init:local
  read_only: true
  restart: unless-stopped
  security_opt:
    - no-new-privileges:true
  user: 1000:1000
  volumes:
    - ./work/raft-state:/data:ro,z
    - ./work/raft-state-replay:/data-replay:z
x-watcher-check:
  interval: 30s
  retries: 2
