# Keeps each op-conductor off the nodes of the other servers. patch.yaml has the same rules for op-node and the execution client,
# and explains them. Read "Keep the servers on separate nodes" in docs/guides/kubernetes.md first.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: op-conductor
      spec:
        template:
          metadata:
            labels: { op-conductor-placement: enabled }
          spec:
            affinity:
              podAntiAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - topologyKey: kubernetes.io/hostname
                    labelSelector: { matchLabels: { op-conductor-placement: enabled } }
                    mismatchLabelKeys: [apps.kubernetes.io/pod-index]
              podAffinity:
                requiredDuringSchedulingIgnoredDuringExecution:
                  - topologyKey: kubernetes.io/os
                    labelSelector: { matchLabels: { app.kubernetes.io/name: op-reth } }
                    matchLabelKeys: [apps.kubernetes.io/pod-index]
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
