# This headless service gives each pod a DNS name, such as op-conductor-0.op-conductor.
apiVersion: v1
kind: Service
metadata:
  name: op-conductor
spec:
  clusterIP: None
  # The servers must be able to resolve each other before any of them is ready, because readiness requires a leader.
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: op-conductor }
  ports:
    - { name: raft, port: 50050 }
    - { name: rpc, port: 8547 }
---
# Allow only one server at a time to be evicted for maintenance. A pod counts as available when its server knows a leader.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: op-conductor
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
