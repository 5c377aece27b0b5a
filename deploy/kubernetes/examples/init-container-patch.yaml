# A patch that adds the init container to the StatefulSet of a cluster that is already running. In a Helm chart, put the element of
# `initContainers` into the pod template, or into the value that the chart provides for additional init containers.
spec:
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    spec:
      # On a node with SELinux, tools/run.sh can share the volume of a running server only if the pods have a fixed level.
      # If your pods already have a level, keep it.
      securityContext:
        seLinuxOptions: { level: "s0:c547,c850" }
      initContainers:
        - name: state
          image: op-conductor-init:local
          # The user must be the one that runs op-conductor, because only the owner of the databases can read them.
          securityContext:
            runAsUser: 1000
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          resources: { requests: { cpu: 100m, memory: 128Mi } }
          args:
            - generate
            - --if-absent
            # These two values must equal op-conductor's --raft.server.id and --raft.storage.dir.
            - --only=$(POD_NAME)
            - --output-dir=/data
            # These ids and addresses must equal those that conductor_clusterMembership returns.
            - --nodes=op-conductor-0=op-conductor-0.op-conductor:50050,op-conductor-1=op-conductor-1.op-conductor:50050,op-conductor-2=op-conductor-2.op-conductor:50050
            # The initial leader has no effect on a cluster that has already run.
            - --initial-leader=op-conductor-0
            - --peer-rpc=http://op-conductor-0.op-conductor:8547
            - --peer-rpc=http://op-conductor-1.op-conductor:8547
            - --peer-rpc=http://op-conductor-2.op-conductor:8547
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          volumeMounts:
            - { name: data, mountPath: /data }
