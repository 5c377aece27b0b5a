# Closes op-conductor's RPC and Raft ports, which have no authentication, to everything outside the namespace.
#
# op-node commits every block through the RPC port, so the chain halts if the policy does not admit it. For that reason, only a
# first start includes the policy by itself.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  # The name differs from that of the StatefulSet, so that the policy does not replace one of your own.
  name: op-conductor-ports
spec:
  podSelector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
  policyTypes: [Ingress]
  ingress:
    # Every pod of this namespace can reach every port.
    - from:
        - podSelector: {}
    # Anyone can read the metrics of the component `metrics`, and those of op-conductor on its default port.
    - ports: [{ port: 7310 }, { port: 7300 }]
    # To admit a client of the RPC port from elsewhere, uncomment this rule, and keep one entry for each client. The first entry
    # admits pods of another namespace. The second admits a machine outside the cluster, or the node of a pod with `hostNetwork`.
    # - from:
    #     - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: batcher } }
    #       podSelector: { matchLabels: { app.kubernetes.io/name: op-batcher } }
    #     - ipBlock: { cidr: 192.0.2.10/32 }
    #   ports: [{ port: 8547 }]
