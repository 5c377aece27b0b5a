apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: op-conductor
spec:
  serviceName: op-conductor
  replicas: 3
  # Start all pods in parallel, because no pod becomes ready before a quorum of the pods is running.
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
      automountServiceAccountToken: false
      # `status` finds the flags and the files of op-conductor through its process, as it does on a host.
      shareProcessNamespace: true
      # The init container and op-conductor must run as the same user, because only the owner of the databases can read them.
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
        # On a node with SELinux, two pods can share a volume only if they have the same level. Otherwise, the backup job or
        # tools/run.sh can lock the running server out of its volume. Keep the level equal to that in backup.yaml.
        seLinuxOptions: { level: "s0:c547,c850" }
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
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 100m, memory: 128Mi } }
          args: [generate, --if-absent, --only=$(POD_NAME), --output-dir=/data]
          envFrom:
            - configMapRef: { name: op-conductor-cluster }
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The jobs in first-start/jobs.yaml set this value to true, and then to false as soon as all pods are ready.
            - name: OP_CONDUCTOR_INIT_GENERATE_FIRST_START
              valueFrom: { configMapKeyRef: { name: op-conductor-first-start, key: first-start, optional: true } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: chain, mountPath: /chain, readOnly: true }
      containers:
        - name: op-conductor
          image: op-conductor
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          # There are no limits, because a throttled or killed leader delays blocks. Adapt the requests to your block size.
          resources: { requests: { cpu: 250m, memory: 512Mi } }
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
          # Keep the server running while the preStop hook of the readiness container transfers leadership.
          lifecycle: { preStop: { sleep: { seconds: 10 } } }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: chain, mountPath: /chain, readOnly: true }
        # This container makes the pod ready only while its server knows a leader, so that the disruption budget holds back the
        # next eviction until a restarted server has rejoined. The probe needs a container of its own, because not every image of
        # op-conductor has a shell and an HTTP client.
        - name: readiness
          image: busybox
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 10m, memory: 16Mi } }
          command: [sh, -c, "trap exit TERM; while true; do sleep 3600 & wait; done"]
          env:
            # This value must equal OP_CONDUCTOR_RAFT_SERVER_ID.
            - name: SERVER_ID
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
          readinessProbe:
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
            exec:
              command:
                - sh
                - -c
                - >-
                  wget -q -O - -Y off --header 'Content-Type: application/json'
                  --post-data '{"jsonrpc":"2.0","id":1,"method":"conductor_leaderWithID"}' http://127.0.0.1:8547
                  | grep -q '"addr":"[^"]*:[0-9]'
          lifecycle:
            # Provide a shell for the replay container, which the kubelet starts after this hook. An init container would delay
            # op-conductor, and `kubectl drain` refuses a pod with an emptyDir.
            postStart:
              exec:
                command: [sh, -c, "cmp -s /bin/busybox /shell/busybox || cp -f /bin/busybox /shell/busybox || true"]
            # Transfer leadership before the pod stops. Otherwise, the replacement pod can win the election before DNS has its
            # address. Its op-node then cannot reach it, and the chain halts. A transfer can fail, so the hook repeats it until
            # another server is the leader.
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
          volumeMounts:
            - { name: data, mountPath: /shell, subPath: .replay/shell }
        # The watcher saves and replays the blocks that the execution client has lost. A container that has exited makes its pod
        # unready, which blocks the eviction of the other pods, so a shell restarts the watcher instead of the kubelet. The image has
        # no shell, so the container `readiness` copies busybox to the volume. The file `stopped` stops the watcher.
        - name: replay
          image: op-conductor-init
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 10m, memory: 64Mi } }
          command:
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
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - name: POD_INDEX
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" } }
            # These two URLs must equal those of the op-conductor container.
            - { name: OP_CONDUCTOR_INIT_REPLAY_NODE_RPC, value: "http://op-node-$(POD_INDEX).op-node:8545" }
            - { name: OP_CONDUCTOR_INIT_REPLAY_EXECUTION_RPC, value: "http://op-reth-$(POD_INDEX).op-reth:8545" }
            - { name: OP_CONDUCTOR_INIT_REPLAY_CONDUCTOR_RPC, value: "http://127.0.0.1:8547" }
            # These settings are for `status`, which the guide runs in this container.
            - { name: OP_CONDUCTOR_INIT_STATUS_MEMBERS, value: /members/config.toml }
            - { name: OP_CONDUCTOR_INIT_STATUS_SAVED_BLOCKS, value: /data-replay }
            - { name: TMPDIR, value: /dev/shm }
          volumeMounts:
            - { name: data, mountPath: /data, readOnly: true }
            # The saved blocks share the server's volume, because a claim cannot be added to an existing StatefulSet.
            - { name: data, mountPath: /data-replay, subPath: .replay }
            - { name: members, mountPath: /members, readOnly: true }
      volumes:
        # Contains rollup.json, and head.json for the first start. docs/guides/kubernetes.md explains how to create them.
        - name: chain
          configMap: { name: op-conductor-chain }
        # Contains config.toml. op-conductor does not need that file, so the pod also starts without it.
        - name: members
          configMap: { name: op-conductor-members, optional: true }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 10Gi } }
