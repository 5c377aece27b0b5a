# The chain under the cluster: an L1, and three pairs of op-node and op-geth. All keys are public test keys.
# The execution clients are named op-reth, because the guide uses that name.

x-service: &service
  image: ${STACK_IMAGE}
  user: ${OWNER}
  working_dir: /tmp
  ports: ["127.0.0.1::8545"]
  volumes: ["./chain:/chain:z"]

x-geth-settings: &geth-settings
  GETH_STATE_SCHEME: hash
  GETH_GCMODE: archive
  GETH_CACHE: "32"
  GETH_IPCDISABLE: "true"
  GETH_NODISCOVER: "true"
  GETH_NAT: none
  GETH_HTTP: "true"
  GETH_HTTP_ADDR: 0.0.0.0
  GETH_HTTP_VHOSTS: "*"
  GETH_HTTP_API: eth,net,web3,debug,admin,miner

x-client: &client
  <<: *service
  restart: on-failure
  entrypoint: [op-reth]
  environment:
    <<: *geth-settings
    GETH_SYNCMODE: full
    GETH_NETWORKID: "901"
    GETH_AUTHRPC_ADDR: 0.0.0.0
    GETH_AUTHRPC_VHOSTS: "*"
    GETH_AUTHRPC_JWTSECRET: /chain/jwt

x-op-node: &op-node
  <<: *service
  restart: on-failure
  entrypoint:
    - /op-node
    - --sequencer.enabled
    - --sequencer.stopped
    - --rpc.enable-admin
    - --conductor.enabled
    - --rpc.addr=0.0.0.0
    - --rpc.port=8545
    - --l1=http://l1:8545
    - --l1.trustrpc
    - --l1.rpckind=standard
    - --l1.beacon.ignore
    - --l1.http-poll-interval=2s
    - --l2.jwt-secret=/chain/jwt
    - --rollup.config=/chain/rollup.json
    - --rollup.l1-chain-config=/chain/l1.json
    - --sequencer.l1-confs=0
    - --verifier.l1-confs=0
    - --p2p.no-discovery
    - --p2p.peerstore.path=memory
    - --p2p.discovery.path=memory
    - --p2p.sequencer.key=ac0974bec39a17e36ba4a6b4d238ff944bacb478cbed5efcae784d7bf4f2ff80
    # Without a boot node, op-node would look up the names of the public ones.
    - --p2p.bootnodes=enode://25c99a6354c683cfcadd25d33495571c2f392afaf8313bae5bdc17cb22bbc06dc30b0b824ba84054b775c010f2388b2f2b2a59ff5e160282de82ecf5491999bf@127.0.0.1:9

services:
  l1:
    <<: *service
    entrypoint: [/op-geth, --datadir=/chain/l1, --dev, --dev.period=6, --maxpeers=0, --networkid=900]
    environment: *geth-settings

  op-reth-1: { <<: *client, command: [--datadir=/chain/op-reth-1] }
  op-reth-2: { <<: *client, command: [--datadir=/chain/op-reth-2] }
  op-reth-3: { <<: *client, command: [--datadir=/chain/op-reth-3] }

  op-node-1: { <<: *op-node, command: ["--l2=http://op-reth-1:8551", "--conductor.rpc=http://sequencer-1:8547"] }
  op-node-2: { <<: *op-node, command: ["--l2=http://op-reth-2:8551", "--conductor.rpc=http://sequencer-2:8547"] }
  op-node-3: { <<: *op-node, command: ["--l2=http://op-reth-3:8551", "--conductor.rpc=http://sequencer-3:8547"] }
