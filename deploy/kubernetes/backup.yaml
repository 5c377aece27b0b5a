# Backs up one running server every night, and keeps the backups of the last two weeks.
# If your StatefulSet has tolerations or imagePullSecrets, copy them into the pod of this job.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: op-conductor-backup
spec:
  schedule: 17 3 * * *
  concurrencyPolicy: Forbid
  # Keep the last job, so that its log can be read. The pod of a finished job prevents the deletion of the server's
  # PersistentVolumeClaim, so delete the jobs by their label before you replace that volume.
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 1
  jobTemplate:
    metadata:
      labels: { app.kubernetes.io/name: op-conductor-backup }
    spec:
      backoffLimit: 3
      # Only a backup that could not finish is retried. Otherwise, each retry could store one more backup and displace an older one.
      podFailurePolicy:
        rules:
          - { action: FailJob, onExitCodes: { containerName: backup, operator: In, values: [1] } }
          - { action: Count, onExitCodes: { containerName: backup, operator: NotIn, values: [0] } }
          - { action: FailJob, onExitCodes: { containerName: prune, operator: In, values: [1, 2] } }
      # Without a deadline, a pod that hangs or cannot be scheduled would prevent all later backups, and no job would fail.
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels: { app.kubernetes.io/name: op-conductor-backup }
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
            # This level must equal that in statefulset.yaml, because both pods mount the server's volume.
            seLinuxOptions: { level: "s0:c547,c850" }
          # The server's volume can be mounted only on the Kubernetes node that runs the server.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector: { matchLabels: { statefulset.kubernetes.io/pod-name: op-conductor-0 } }
          # Both containers run at the same time, so that the failure of one never prevents the other, and either fails the job.
          # A backup of state with errors is kept, so the volume would fill without pruning. Pruning keeps the last valid backup.
          containers:
            - name: backup
              image: op-conductor-init
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 100m, memory: 128Mi } }
              args: [backup, /data/op-conductor-0, /backups, --archive]
              volumeMounts:
                - { name: data, mountPath: /data, readOnly: true }
                - { name: backups, mountPath: /backups }
                - { name: tmp, mountPath: /tmp }
            - name: prune
              image: op-conductor-init
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 100m, memory: 128Mi } }
              args: [backups, prune, --keep=14, /backups]
              volumeMounts:
                - { name: backups, mountPath: /backups }
                - { name: tmp, mountPath: /tmp }
          volumes:
            # The kubelet changes neither the labels nor the owners of the files on a claim that is read-only.
            - name: data
              persistentVolumeClaim: { claimName: data-op-conductor-0, readOnly: true }
            - name: backups
              persistentVolumeClaim: { claimName: op-conductor-backups }
            # Archives are unpacked here to be verified.
            - name: tmp
              emptyDir: {}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: op-conductor-backups
spec:
  accessModes: [ReadWriteOnce]
  # The volume needs space for 15 archives, and for twice the state during a backup. The largest raft-log.db that fits has 1 GiB if
  # it compresses to half its size, and 0.5 GiB if it does not compress.
  resources: { requests: { storage: 10Gi } }
