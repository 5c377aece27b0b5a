# Temporary settings for migrating a live chain on which op-node-0 is the only sequencer. See docs/guides/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  # op-conductor-1 takes over. The state has no unsafe head, because on a live chain that block would be out of date immediately.
  - patch: |-
      apiVersion: v1
      kind: ConfigMap
      metadata:
        name: op-conductor-cluster
      data:
        OP_CONDUCTOR_INIT_GENERATE_INITIAL_LEADER: op-conductor-1
        OP_CONDUCTOR_INIT_GENERATE_UNSAFE_HEAD: null
        OP_CONDUCTOR_INIT_GENERATE_EXECUTION_RPC: null
  # A paused op-conductor takes part in elections, but does not start or stop its sequencer.
  - patch: |-
      apiVersion: apps/v1
      kind: StatefulSet
      metadata:
        name: op-conductor
      spec:
        template:
          spec:
            containers:
              - name: op-conductor
                env:
                  - { name: OP_CONDUCTOR_PAUSED, value: "true" }
