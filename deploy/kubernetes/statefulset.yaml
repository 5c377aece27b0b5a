apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: op-conductor
spec:
  serviceName: op-conductor
  replicas: 3
  # Start all pods in parallel, so that an init container that waits for a leader does not block the other pods.
  podManagementPolicy: Parallel
  # To roll out a new template, delete the pods one at a time, as docs/guides/kubernetes.md describes. RollingUpdate is not safe
  # with parallel pod management: some Kubernetes releases do not wait minReadySeconds between pods, and some delete all unready
  # pods at once. See pkg/controller/statefulset/stateful_set_control.go in the Kubernetes source.
  updateStrategy: { type: OnDelete }
  selector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
  template:
    metadata:
      labels: { app.kubernetes.io/name: op-conductor }
    spec:
      # op-conductor would mistake the environment variables that Kubernetes sets for services for its own settings.
      enableServiceLinks: false
      # Both containers must run as the same user, because only the owner of the databases can read them.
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
        # This container runs at every start of the pod. It never changes existing state.
        - name: state
          image: op-conductor-init
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
          args: [generate, --if-absent, --only=$(POD_NAME), --output-dir=/data]
          envFrom:
            - configMapRef: { name: op-conductor-cluster }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The jobs in first-start.yaml set this value to true, and then to false as soon as all pods are ready.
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
            # The pod name resolves through the pod's own hosts file. DNS may not have the pod's address yet, or may still have
            # the address from before a restart.
            - { name: OP_CONDUCTOR_CONSENSUS_ADVERTISED, value: "$(POD_NAME):50050" }
            - { name: OP_CONDUCTOR_RPC_ADDR, value: 0.0.0.0 }
            - { name: OP_CONDUCTOR_RPC_PORT, value: "8547" }
            # Adapt these settings to your deployment. Each op-conductor needs its own op-node and execution client.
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
        # Contains rollup.json, and head.json for the first start. docs/guides/kubernetes.md explains how to create them.
        - name: chain
          configMap: { name: op-conductor-chain }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
