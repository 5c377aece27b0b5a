# Adds a stub to each server of compose.yaml, which simulates its op-node and its execution client. test.sh uses this file.

x-stub: &stub
  image: op-conductor-init/stub:latest
  command: ["--addr", "0.0.0.0:8545", "--head-file", "/head.ssz"]
  volumes: ["./work/head.ssz:/head.ssz:ro,z"]

services:
  stub-1:
    <<: *stub
    networks: { default: { aliases: [op-node-1, op-reth-1] } }
  stub-2:
    <<: *stub
    networks: { default: { aliases: [op-node-2, op-reth-2] } }
  stub-3:
    <<: *stub
    networks: { default: { aliases: [op-node-3, op-reth-3] } }

  sequencer-1: { depends_on: [stub-1] }
  sequencer-2: { depends_on: [stub-2] }
  sequencer-3: { depends_on: [stub-3] }
