apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: op-conductor
spec:
  serviceName: op-conductor
  replicas: 3
  # A server that waits for a leader in its init container must not keep the others from starting.
  podManagementPolicy: Parallel
  # Pods get a new template when they are deleted, one by one: README.md, "A new image". With RollingUpdate some releases of
  # Kubernetes don't wait minReadySeconds between pods of this policy, and some delete all that aren't ready at once.
  # (kubernetes pkg/controller/statefulset/stateful_set_control.go)
  updateStrategy: { type: OnDelete }
  selector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: op-conductor }
    spec:
      # Variables of services look like flags of op-conductor.
      enableServiceLinks: false
      # One user for both containers: the databases are readable only by their owner.
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
      initContainers:
        # Runs at each start. State that is there is never touched.
        - name: state
          image: op-conductor-init
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          args: [generate, --if-absent, --only=$(POD_NAME), --output-dir=/data]
          envFrom:
            - configMapRef: { name: op-conductor-cluster }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # first-start.yaml says true, and false once all servers run.
            - name: OP_CONDUCTOR_INIT_GENERATE_FIRST_START
              valueFrom: { configMapKeyRef: { name: op-conductor-first-start, key: first-start, optional: true } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: chain, mountPath: /chain, readOnly: true }
      containers:
        - name: op-conductor
          image: op-conductor
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            - { name: OP_CONDUCTOR_RAFT_SERVER_ID, value: $(POD_NAME) }
            - { name: OP_CONDUCTOR_RAFT_STORAGE_DIR, value: /data }
            - { name: OP_CONDUCTOR_RAFT_BOOTSTRAP, value: "false" }
            - { name: OP_CONDUCTOR_CONSENSUS_ADDR, value: 0.0.0.0 }
            - { name: OP_CONDUCTOR_CONSENSUS_PORT, value: "50050" }
            # Its own address, from the pod's hosts file: DNS may not have it yet, or still have the one from before a restart.
            - { name: OP_CONDUCTOR_CONSENSUS_ADVERTISED, value: "$(POD_NAME):50050" }
            - { name: OP_CONDUCTOR_RPC_ADDR, value: 0.0.0.0 }
            - { name: OP_CONDUCTOR_RPC_PORT, value: "8547" }
            # Yours: each op-conductor has an op-node and an execution client of its own.
            - { name: OP_CONDUCTOR_NODE_RPC, value: "http://op-node-$(POD_INDEX).op-node:8545" }
            - { name: OP_CONDUCTOR_EXECUTION_RPC, value: "http://op-reth-$(POD_INDEX).op-reth:8545" }
            - { name: OP_CONDUCTOR_ROLLUP_CONFIG, value: /chain/rollup.json }
            - { name: OP_CONDUCTOR_HEALTHCHECK_INTERVAL, value: "1" }
            - { name: OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL, value: "10" }
            - { name: OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT, value: "1" }
          ports:
            - { name: raft, containerPort: 50050 }
            - { name: rpc, containerPort: 8547 }
          readinessProbe: { tcpSocket: { port: rpc }, periodSeconds: 2 }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: chain, mountPath: /chain, readOnly: true }
      volumes:
        # rollup.json, and head.json for the first start: README.md says how to make it.
        - name: chain
          configMap: { name: op-conductor-chain }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
