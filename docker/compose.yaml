# Runs three unmodified op-conductors on generated state. A stub simulates the op-node and the execution client of each one.
#
# To build your own devnet, copy the three sequencer services. Set --node.rpc to your op-node, --execution.rpc to your execution
# client, and --rollup.config to your chain's rollup configuration. Generate the state with your chain's unsafe head.
# See docker/README.md.
version: "3.8"

x-stub: &stub
  image: op-conductor-init/stub:latest
  command: ["--addr", "0.0.0.0:8545", "--head-file", "/head.ssz"]
  volumes: ["./work/head.ssz:/head.ssz:ro"]

x-sequencer: &sequencer
  image: op-conductor-init/op-conductor:${RELEASE:-v0.9.4}
  volumes:
    # The output of `generate`. --raft.storage.dir must be the parent of the <server id>/ directories.
    - ./work/raft-state:/data
    - ../oracle/op-conductor/rollup.json:/rollup.json:ro

services:
  stub-1: *stub
  stub-2: *stub
  stub-3: *stub

  sequencer-1:
    <<: *sequencer
    depends_on: [stub-1]
    command:
      - --raft.server.id=sequencer-1
      - --raft.storage.dir=/data
      - --raft.bootstrap=false
      - --consensus.addr=0.0.0.0
      - --consensus.port=50050
      - --consensus.advertised=sequencer-1:50050
      - --node.rpc=http://stub-1:8545
      - --execution.rpc=http://stub-1:8545
      - --rollup.config=/rollup.json
      - --healthcheck.interval=1
      - --healthcheck.unsafe-interval=10
      - --healthcheck.min-peer-count=1
      - --rpc.addr=0.0.0.0
      - --rpc.port=8547

  sequencer-2:
    <<: *sequencer
    depends_on: [stub-2]
    command:
      - --raft.server.id=sequencer-2
      - --raft.storage.dir=/data
      - --raft.bootstrap=false
      - --consensus.addr=0.0.0.0
      - --consensus.port=50050
      - --consensus.advertised=sequencer-2:50050
      - --node.rpc=http://stub-2:8545
      - --execution.rpc=http://stub-2:8545
      - --rollup.config=/rollup.json
      - --healthcheck.interval=1
      - --healthcheck.unsafe-interval=10
      - --healthcheck.min-peer-count=1
      - --rpc.addr=0.0.0.0
      - --rpc.port=8547

  sequencer-3:
    <<: *sequencer
    depends_on: [stub-3]
    command:
      - --raft.server.id=sequencer-3
      - --raft.storage.dir=/data
      - --raft.bootstrap=false
      - --consensus.addr=0.0.0.0
      - --consensus.port=50050
      - --consensus.advertised=sequencer-3:50050
      - --node.rpc=http://stub-3:8545
      - --execution.rpc=http://stub-3:8545
      - --rollup.config=/rollup.json
      - --healthcheck.interval=1
      - --healthcheck.unsafe-interval=10
      - --healthcheck.min-peer-count=1
      - --rpc.addr=0.0.0.0
      - --rpc.port=8547
