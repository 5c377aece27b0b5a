# The cluster members at the first start. To add or remove members later, use `op-conductor-init member`. Update this
# ConfigMap only when none of these members keeps both its id and its address.
apiVersion: v1
kind: ConfigMap
metadata:
  name: op-conductor-cluster
data:
  OP_CONDUCTOR_INIT_GENERATE_NODES: op-conductor-0=op-conductor-0.op-conductor:50050,op-conductor-1=op-conductor-1.op-conductor:50050,op-conductor-2=op-conductor-2.op-conductor:50050
  OP_CONDUCTOR_INIT_GENERATE_INITIAL_LEADER: op-conductor-0
  # All pods must use the same file. Otherwise, the servers would store different blocks at the same log index.
  OP_CONDUCTOR_INIT_GENERATE_UNSAFE_HEAD: /chain/head.json
  # The first start is refused if one of these execution clients has blocks that the file lacks. A client that does not answer is skipped.
  OP_CONDUCTOR_INIT_GENERATE_EXECUTION_RPC: op-conductor-0=http://op-reth-0.op-reth:8545,op-conductor-1=http://op-reth-1.op-reth:8545,op-conductor-2=http://op-reth-2.op-reth:8545
  # If a pod finds no state on its volume, it queries these op-conductors to learn whether the cluster has already been used.
  OP_CONDUCTOR_INIT_GENERATE_PEER_RPC: http://op-conductor-0.op-conductor:8547,http://op-conductor-1.op-conductor:8547,http://op-conductor-2.op-conductor:8547
