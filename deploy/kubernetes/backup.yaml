# Backs up one running server every night, and keeps the backups of the last two weeks.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: op-conductor-backup
spec:
  schedule: 17 3 * * *
  concurrencyPolicy: Forbid
  # Delete finished jobs, because their pods prevent the deletion of the server's PersistentVolumeClaim.
  successfulJobsHistoryLimit: 0
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            fsGroup: 1000
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          # The server's volume can be mounted only on the Kubernetes node that runs the server.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector: { matchLabels: { statefulset.kubernetes.io/pod-name: op-conductor-0 } }
          initContainers:
            - name: backup
              image: op-conductor-init
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              args: [backup, --archive, --state-dir=/data/op-conductor-0, --backup-dir=/backups]
              volumeMounts:
                - { name: data, mountPath: /data, readOnly: true }
                - { name: backups, mountPath: /backups }
          containers:
            - name: prune
              image: op-conductor-init
              securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
              args: [backups, prune, --keep=14, /backups]
              volumeMounts:
                - { name: backups, mountPath: /backups }
          volumes:
            - name: data
              persistentVolumeClaim: { claimName: data-op-conductor-0 }
            - name: backups
              persistentVolumeClaim: { claimName: op-conductor-backups }
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: op-conductor-backups
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: 10Gi } }
