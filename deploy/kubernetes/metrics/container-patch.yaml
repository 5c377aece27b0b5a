# This container must follow the container `readiness`, which provides its copy of busybox. A container that has exited makes its
# pod unready, so a shell restarts both programs, and there is no probe.
- op: add
  path: /spec/template/spec/containers/-
  value:
    name: metrics
    image: op-conductor-init
    securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
    resources: { requests: { cpu: 10m, memory: 64Mi } }
    command:
      - /data-replay/shell/busybox
      - sh
      - -c
      - |
        trap exit TERM
        busybox=/data-replay/shell/busybox
        # The files are in memory, because the server's volume can be full, and `kubectl drain` refuses a pod with an emptyDir.
        $busybox mkdir -p /dev/shm/metrics
        serve() {
          $busybox httpd -f -p 7310 -h /dev/shm/metrics
          echo "the HTTP server has exited with status $?"
        }
        check() {
          # While op-conductor is down, `status` also lists the watchers of the other pods, which it cannot see.
          /op-conductor-init status --format prometheus |
            $busybox awk "!/^op_conductor_init_watcher_/ || /server=\"$POD_NAME\"/" >/dev/shm/metrics.tmp
          # The suffix selects the content type that Prometheus requires.
          $busybox mv /dev/shm/metrics.tmp /dev/shm/metrics/metrics.txt
        }
        while true; do serve; $busybox sleep 5; done &
        while true; do check; $busybox sleep 45; done &
        while true; do $busybox sleep 3600 & wait $!; done
    env:
      - name: POD_NAME
        valueFrom: { fieldRef: { fieldPath: metadata.name } }
      - { name: OP_CONDUCTOR_INIT_STATUS_MEMBERS, value: /members/config.toml }
      - { name: OP_CONDUCTOR_INIT_STATUS_SAVED_BLOCKS, value: /data-replay }
      - { name: TMPDIR, value: /dev/shm }
    ports:
      - { name: status-metrics, containerPort: 7310 }
    volumeMounts:
      - { name: data, mountPath: /data-replay, subPath: .replay, readOnly: true }
      - { name: members, mountPath: /members, readOnly: true }
