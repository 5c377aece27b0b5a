# Restricts access to op-conductor, whose RPC and Raft ports have no authentication.
#
# A WRONG POLICY HALTS THE CHAIN, because op-node commits every block through the RPC port. Adapt the labels before you apply it.
# The tests check only that the API server accepts this policy. Its enforcement is untested.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: op-conductor
spec:
  podSelector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
  policyTypes: [Ingress]
  ingress:
    # The servers replicate the log to each other. Init containers query the other servers.
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
      ports: [{ port: 50050 }, { port: 8547 }]
    # `status` connects to both ports.
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: op-conductor-init } }
      ports: [{ port: 50050 }, { port: 8547 }]
    # Add every other client of the RPC port, such as op-conductor-mon, or an op-batcher that uses op-conductor as its proxy.
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: op-node } }
      ports: [{ port: 8547 }]
    # Prometheus scrapes the component `metrics`.
    - from:
        - namespaceSelector: { matchLabels: { kubernetes.io/metadata.name: monitoring } }
          podSelector: { matchLabels: { app.kubernetes.io/name: prometheus } }
      ports: [{ port: 7310 }]
