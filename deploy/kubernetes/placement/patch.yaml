# The placement rules for the StatefulSets of op-node and of the execution client. They need Kubernetes 1.31 or later, and replace
# the pod affinity and the required anti-affinity of the pods. Keep them equal to the rules in kustomization.yaml.
spec:
  # A rolling update would restart the pods of several servers at once, so the guide restarts each server explicitly.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    metadata:
      labels: { op-conductor-placement: enabled }
    spec:
      affinity:
        # No node holds pods with different numbers. Pods without the label are ignored, so that the rules can be added to one
        # server at a time, and lifted in an emergency. To separate zones, use topology.kubernetes.io/zone in this term.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector: { matchLabels: { op-conductor-placement: enabled } }
              mismatchLabelKeys: [apps.kubernetes.io/pod-index]
        podAffinity:
          # The execution client is placed first. Otherwise, a pod without a volume could take the only node that the client of
          # another server can use. All Linux nodes have the same value for this key, so the term excludes none of them.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/os
              labelSelector: { matchLabels: { app.kubernetes.io/name: op-reth } }
              matchLabelKeys: [apps.kubernetes.io/pod-index]
          # The pods of a server share a node if they can, so that three nodes are enough.
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app.kubernetes.io/name: op-reth } }
                matchLabelKeys: [apps.kubernetes.io/pod-index]
            - weight: 50
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { op-conductor-placement: enabled } }
                matchLabelKeys: [apps.kubernetes.io/pod-index]
