apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-first-start
---
apiVersion: v1
kind: ServiceAccount
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-watcher-check
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-first-start
rules:
- apiGroups:
  - ""
  resources:
  - configmaps
  verbs:
  - create
- apiGroups:
  - ""
  resourceNames:
  - op-conductor-first-start
  resources:
  - configmaps
  verbs:
  - get
  - patch
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-watcher-check
rules:
- apiGroups:
  - ""
  resourceNames:
  - op-conductor-0
  - op-conductor-1
  - op-conductor-2
  resources:
  - pods/exec
  verbs:
  - get
  - create
- apiGroups:
  - ""
  resourceNames:
  - op-conductor-0
  - op-conductor-1
  - op-conductor-2
  resources:
  - pods
  verbs:
  - get
- apiGroups:
  - apps
  resources:
  - statefulsets
  verbs:
  - get
  - list
  - watch
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-first-start
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: op-conductor-first-start
subjects:
- kind: ServiceAccount
  name: op-conductor-first-start
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-watcher-check
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: op-conductor-watcher-check
subjects:
- kind: ServiceAccount
  name: op-conductor-watcher-check
---
apiVersion: v1
data:
  OP_CONDUCTOR_INIT_GENERATE_INITIAL_LEADER: op-conductor-0
  OP_CONDUCTOR_INIT_GENERATE_NODES: op-conductor-0=op-conductor-0.op-conductor:50050,op-conductor-1=op-conductor-1.op-conductor:50050,op-conductor-2=op-conductor-2.op-conductor:50050
  OP_CONDUCTOR_INIT_GENERATE_PEER_RPC: http://op-conductor-0.op-conductor:8547,http://op-conductor-1.op-conductor:8547,http://op-conductor-2.op-conductor:8547
  OP_CONDUCTOR_INIT_GENERATE_UNSAFE_HEAD: /chain/head.json
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-cluster
---
apiVersion: v1
data:
  config.toml: |
    # The servers of statefulset.yaml, in the format of op-conductor-ops. `member` and `status` find the op-nodes through this file.
    # The names resolve only inside the namespace, so pass the file to tools/run.sh with --upload. The pods get it from a ConfigMap.
    [networks.kubernetes]
    sequencers = ["op-conductor-0", "op-conductor-1", "op-conductor-2"]

    [sequencers.op-conductor-0]
    raft_addr = "op-conductor-0.op-conductor:50050"
    conductor_rpc_url = "http://op-conductor-0.op-conductor:8547"
    node_rpc_url = "http://op-node-0.op-node:8545"
    voting = true

    [sequencers.op-conductor-1]
    raft_addr = "op-conductor-1.op-conductor:50050"
    conductor_rpc_url = "http://op-conductor-1.op-conductor:8547"
    node_rpc_url = "http://op-node-1.op-node:8545"
    voting = true

    [sequencers.op-conductor-2]
    raft_addr = "op-conductor-2.op-conductor:50050"
    conductor_rpc_url = "http://op-conductor-2.op-conductor:8547"
    node_rpc_url = "http://op-node-2.op-node:8545"
    voting = true
kind: ConfigMap
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-members
---
apiVersion: v1
kind: Service
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor
spec:
  clusterIP: None
  ports:
  - name: raft
    port: 50050
  - name: rpc
    port: 8547
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: op-conductor
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-backups
spec:
  accessModes:
  - ReadWriteOnce
  resources:
    requests:
      storage: 10Gi
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor
spec:
  podManagementPolicy: Parallel
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: op-conductor
  serviceName: op-conductor
  template:
    metadata:
      labels:
        app.kubernetes.io/name: op-conductor
    spec:
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
          - podAffinityTerm:
              labelSelector:
                matchLabels:
                  app.kubernetes.io/name: op-conductor
              topologyKey: kubernetes.io/hostname
            weight: 100
      automountServiceAccountToken: false
      containers:
      - env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_INDEX
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: OP_CONDUCTOR_RAFT_SERVER_ID
          value: $(POD_NAME)
        - name: OP_CONDUCTOR_RAFT_STORAGE_DIR
          value: /data
        - name: OP_CONDUCTOR_RAFT_BOOTSTRAP
          value: "false"
        - name: OP_CONDUCTOR_CONSENSUS_ADDR
          value: 0.0.0.0
        - name: OP_CONDUCTOR_CONSENSUS_PORT
          value: "50050"
        - name: OP_CONDUCTOR_CONSENSUS_ADVERTISED
          value: $(POD_NAME):50050
        - name: OP_CONDUCTOR_RPC_ADDR
          value: 0.0.0.0
        - name: OP_CONDUCTOR_RPC_PORT
          value: "8547"
        - name: OP_CONDUCTOR_NODE_RPC
          value: http://op-node-$(POD_INDEX).op-node:8545
        - name: OP_CONDUCTOR_EXECUTION_RPC
          value: http://op-reth-$(POD_INDEX).op-reth:8545
        - name: OP_CONDUCTOR_ROLLUP_CONFIG
          value: /chain/rollup.json
        - name: OP_CONDUCTOR_HEALTHCHECK_INTERVAL
          value: "1"
        - name: OP_CONDUCTOR_HEALTHCHECK_UNSAFE_INTERVAL
          value: "10"
        - name: OP_CONDUCTOR_HEALTHCHECK_MIN_PEER_COUNT
          value: "1"
        image: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:v0.9.4
        lifecycle:
          preStop:
            sleep:
              seconds: 10
        name: op-conductor
        ports:
        - containerPort: 50050
          name: raft
        - containerPort: 8547
          name: rpc
        readinessProbe:
          periodSeconds: 2
          tcpSocket:
            port: rpc
        resources:
          requests:
            cpu: 250m
            memory: 512Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /chain
          name: chain
          readOnly: true
      - command:
        - sh
        - -c
        - trap exit TERM; while true; do sleep 3600 & wait; done
        env:
        - name: SERVER_ID
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        image: busybox:1.37.0-musl
        lifecycle:
          postStart:
            exec:
              command:
              - sh
              - -c
              - cmp -s /bin/busybox /shell/busybox || cp -f /bin/busybox /shell/busybox
                || true
          preStop:
            exec:
              command:
              - sh
              - -c
              - |
                rpc() {
                  wget -q -O - -Y off --header 'Content-Type: application/json' \
                    --post-data '{"jsonrpc":"2.0","id":1,"method":"'"$1"'"}' http://127.0.0.1:8547
                }
                for _ in $(seq 10); do
                  leader=$(rpc conductor_leaderWithID | sed -n 's/.*"id":"\([^"]*\)".*/\1/p')
                  if [ "$leader" = "$SERVER_ID" ]; then
                    rpc conductor_transferLeader
                  elif [ -n "$leader" ]; then
                    exit 0
                  fi
                  sleep 1
                done
                echo "no other server is known to be the leader" >&2
                exit 1
        name: readiness
        readinessProbe:
          exec:
            command:
            - sh
            - -c
            - 'wget -q -O - -Y off --header ''Content-Type: application/json'' --post-data
              ''{"jsonrpc":"2.0","id":1,"method":"conductor_leaderWithID"}'' http://127.0.0.1:8547
              | grep -q ''"addr":"[^"]*:[0-9]'''
          failureThreshold: 2
          periodSeconds: 2
          timeoutSeconds: 3
        resources:
          requests:
            cpu: 10m
            memory: 16Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /shell
          name: data
          subPath: .replay/shell
      - command:
        - /data-replay/shell/busybox
        - sh
        - -c
        - |
          trap exit TERM
          sleep() { /data-replay/shell/busybox sleep "$1"; }
          while true; do
            if [ -e /data-replay/stopped ]; then
              echo "the watcher is stopped until /data-replay/stopped is removed"
              while [ -e /data-replay/stopped ]; do sleep 1; done
            fi
            /op-conductor-init replay --watch "/data/$POD_NAME" &
            while [ ! -e /data-replay/stopped ] && kill -0 $! 2>/dev/null; do sleep 1; done
            kill $! 2>/dev/null
            wait $!
            echo "the watcher has exited with status $?"
            [ -e /data-replay/stopped ] || sleep 5
          done
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_INDEX
          valueFrom:
            fieldRef:
              fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
        - name: OP_CONDUCTOR_INIT_REPLAY_NODE_RPC
          value: http://op-node-$(POD_INDEX).op-node:8545
        - name: OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC
          value: http://op-reth-$(POD_INDEX).op-reth:8545
        - name: OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC
          value: http://127.0.0.1:8547
        - name: OP_CONDUCTOR_INIT_STATUS_MEMBERS
          value: /members/config.toml
        - name: OP_CONDUCTOR_INIT_STATUS_SAVED_BLOCKS
          value: /data-replay
        - name: TMPDIR
          value: /dev/shm
        image: op-conductor-init:local
        name: replay
        resources:
          requests:
            cpu: 10m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
          readOnly: true
        - mountPath: /data-replay
          name: data
          subPath: .replay
        - mountPath: /members
          name: members
          readOnly: true
      enableServiceLinks: false
      initContainers:
      - args:
        - generate
        - --if-absent
        - --only=$(POD_NAME)
        - --output-dir=/data
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: OP_CONDUCTOR_INIT_GENERATE_FIRST_START
          valueFrom:
            configMapKeyRef:
              key: first-start
              name: op-conductor-first-start
              optional: true
        envFrom:
        - configMapRef:
            name: op-conductor-cluster
        image: op-conductor-init:local
        name: state
        resources:
          requests:
            cpu: 100m
            memory: 128Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /chain
          name: chain
          readOnly: true
      securityContext:
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 1000
        runAsNonRoot: true
        runAsUser: 1000
        seLinuxOptions:
          level: s0:c547,c850
        seccompProfile:
          type: RuntimeDefault
      shareProcessNamespace: true
      volumes:
      - configMap:
          name: op-conductor-chain
        name: chain
      - configMap:
          name: op-conductor-members
          optional: true
        name: members
  updateStrategy:
    type: OnDelete
  volumeClaimTemplates:
  - metadata:
      name: data
    spec:
      accessModes:
      - ReadWriteOnce
      resources:
        requests:
          storage: 10Gi
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-backup
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/name: op-conductor-backup
    spec:
      activeDeadlineSeconds: 3600
      backoffLimit: 3
      podFailurePolicy:
        rules:
        - action: FailJob
          onExitCodes:
            containerName: backup
            operator: In
            values:
            - 1
        - action: Count
          onExitCodes:
            containerName: backup
            operator: NotIn
            values:
            - 0
        - action: FailJob
          onExitCodes:
            containerName: prune
            operator: In
            values:
            - 1
            - 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: op-conductor-backup
        spec:
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
              - labelSelector:
                  matchLabels:
                    statefulset.kubernetes.io/pod-name: op-conductor-0
                topologyKey: kubernetes.io/hostname
          automountServiceAccountToken: false
          containers:
          - args:
            - backup
            - /data/op-conductor-0
            - /backups
            - --archive
            image: op-conductor-init:local
            name: backup
            resources:
              requests:
                cpu: 100m
                memory: 128Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            volumeMounts:
            - mountPath: /data
              name: data
              readOnly: true
            - mountPath: /backups
              name: backups
            - mountPath: /tmp
              name: tmp
          - args:
            - backups
            - prune
            - --keep=14
            - /backups
            image: op-conductor-init:local
            name: prune
            resources:
              requests:
                cpu: 100m
                memory: 128Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
            volumeMounts:
            - mountPath: /backups
              name: backups
            - mountPath: /tmp
              name: tmp
          restartPolicy: Never
          securityContext:
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            runAsGroup: 1000
            runAsNonRoot: true
            runAsUser: 1000
            seLinuxOptions:
              level: s0:c547,c850
            seccompProfile:
              type: RuntimeDefault
          volumes:
          - name: data
            persistentVolumeClaim:
              claimName: data-op-conductor-0
              readOnly: true
          - name: backups
            persistentVolumeClaim:
              claimName: op-conductor-backups
          - emptyDir: {}
            name: tmp
  schedule: 17 3 * * *
  successfulJobsHistoryLimit: 1
---
apiVersion: batch/v1
kind: CronJob
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-watcher-check
spec:
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels:
        app.kubernetes.io/name: op-conductor-watcher-check
    spec:
      activeDeadlineSeconds: 300
      backoffLimit: 2
      template:
        metadata:
          labels:
            app.kubernetes.io/name: op-conductor-watcher-check
        spec:
          containers:
          - args:
            - wait
            - --for=jsonpath={.spec.replicas}=3
            - statefulset/op-conductor
            - --timeout=20s
            image: registry.k8s.io/kubectl:v1.34.1
            name: replicas
            resources:
              requests:
                cpu: 10m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
          - args:
            - exec
            - op-conductor-0
            - --container=replay
            - --
            - /op-conductor-init
            - replay
            - --check-watcher
            - /data/op-conductor-0
            image: registry.k8s.io/kubectl:v1.34.1
            name: op-conductor-0
            resources:
              requests:
                cpu: 10m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
          - args:
            - exec
            - op-conductor-1
            - --container=replay
            - --
            - /op-conductor-init
            - replay
            - --check-watcher
            - /data/op-conductor-1
            image: registry.k8s.io/kubectl:v1.34.1
            name: op-conductor-1
            resources:
              requests:
                cpu: 10m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
          - args:
            - exec
            - op-conductor-2
            - --container=replay
            - --
            - /op-conductor-init
            - replay
            - --check-watcher
            - /data/op-conductor-2
            image: registry.k8s.io/kubectl:v1.34.1
            name: op-conductor-2
            resources:
              requests:
                cpu: 10m
                memory: 64Mi
            securityContext:
              allowPrivilegeEscalation: false
              capabilities:
                drop:
                - ALL
              readOnlyRootFilesystem: true
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            seccompProfile:
              type: RuntimeDefault
          serviceAccountName: op-conductor-watcher-check
      ttlSecondsAfterFinished: 3600
  schedule: '*/10 * * * *'
  successfulJobsHistoryLimit: 1
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: op-conductor
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-first-start
spec:
  backoffLimit: 8
  template:
    spec:
      containers:
      - args:
        - create
        - configmap
        - op-conductor-first-start
        - --from-literal=first-start=true
        image: registry.k8s.io/kubectl:v1.34.1
        name: begin
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: op-conductor-first-start
---
apiVersion: batch/v1
kind: Job
metadata:
  labels:
    app.kubernetes.io/part-of: op-conductor
  name: op-conductor-first-start-done
spec:
  backoffLimit: 100
  template:
    spec:
      containers:
      - args:
        - patch
        - configmap
        - op-conductor-first-start
        - --patch={"data":{"first-start":"false"}}
        image: registry.k8s.io/kubectl:v1.34.1
        name: end
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      initContainers:
      - args:
        - wait
        - --for=jsonpath={.status.readyReplicas}=3
        - statefulset/op-conductor
        - --timeout=1h
        image: registry.k8s.io/kubectl:v1.34.1
        name: wait
        resources:
          requests:
            cpu: 50m
            memory: 64Mi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: op-conductor-first-start
