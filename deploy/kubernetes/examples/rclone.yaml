# Copies the backups to the rclone remote `offsite` every night, half an hour after backup.yaml has made one.
# The Secret op-conductor-rclone must contain an rclone.conf that defines this remote.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: op-conductor-rclone
spec:
  schedule: 47 3 * * *
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      # Without a deadline, a pod that hangs or cannot be scheduled would prevent all later copies, and no job would fail.
      activeDeadlineSeconds: 21600
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 1000
            runAsGroup: 1000
            seccompProfile: { type: RuntimeDefault }
            # This level must equal that in backup.yaml, because both pods mount the volume of the backups.
            seLinuxOptions: { level: "s0:c547,c850" }
          containers:
            - name: rclone
              image: rclone/rclone:1.73.3
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 50m, memory: 128Mi } }
              # Unlike `sync`, `copy` never deletes a remote file, so the copies survive the loss of the claim.
              args:
                - copy
                - /backups
                # For an object store, the first part of the path is the name of the bucket. Give each chain its own path,
                # because the backups of clusters with the same ids and addresses count as those of one cluster.
                - offsite:op-conductor-backups
                - --include=/raft-backup-*.tar.zst
                - --config=/config/rclone.conf
                - --verbose
              volumeMounts:
                - { name: backups, mountPath: /backups, readOnly: true }
                - { name: config, mountPath: /config, readOnly: true }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: op-conductor-backups, readOnly: true }
            - name: config
              secret: { secretName: op-conductor-rclone }
