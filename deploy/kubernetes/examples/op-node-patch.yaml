# A patch that connects each op-node to its op-conductor. It assumes a StatefulSet whose container is named op-node.
# A command-line flag overrides its environment variable, so remove the corresponding flags from the container.
spec:
  # Restarting the active sequencer with these settings stops it, so the guide restarts each pod explicitly.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    spec:
      containers:
        - name: op-node
          env:
            - name: POD_INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: OP_NODE_CONDUCTOR_ENABLED, value: "true" }
            - { name: OP_NODE_CONDUCTOR_RPC, value: "http://op-conductor-$(POD_INDEX).op-conductor:8547" }
            - { name: OP_NODE_SEQUENCER_ENABLED, value: "true" }
            - { name: OP_NODE_SEQUENCER_STOPPED, value: "true" }
            - { name: OP_NODE_RPC_ENABLE_ADMIN, value: "true" }
