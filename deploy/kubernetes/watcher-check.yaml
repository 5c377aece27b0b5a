# Checks the watcher of every server. A job fails if a watcher cannot save blocks or has no recent record. A probe cannot do
# this, because it would take op-conductor's pod out of its Services.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: op-conductor-watcher-check
spec:
  schedule: "*/10 * * * *"
  concurrencyPolicy: Forbid
  successfulJobsHistoryLimit: 1
  # KubeJobFailed fires only for a failed job that has existed for 15 minutes.
  failedJobsHistoryLimit: 3
  jobTemplate:
    metadata:
      labels: { app.kubernetes.io/name: op-conductor-watcher-check }
    spec:
      # The retries outlast the restart of a pod.
      backoffLimit: 2
      activeDeadlineSeconds: 300
      # An alert on failed jobs ends when the last one is deleted.
      ttlSecondsAfterFinished: 3600
      template:
        metadata:
          labels: { app.kubernetes.io/name: op-conductor-watcher-check }
        spec:
          serviceAccountName: op-conductor-watcher-check
          securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
          restartPolicy: Never
          # After scaling, adapt these containers and the Role. The first container fails until you do.
          containers:
            - name: replicas
              image: kubectl
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 10m, memory: 64Mi } }
              args: [wait, "--for=jsonpath={.spec.replicas}=3", statefulset/op-conductor, --timeout=20s]
            - name: op-conductor-0
              image: kubectl
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 10m, memory: 64Mi } }
              args: [exec, op-conductor-0, --container=replay, "--", /op-conductor-init, replay, --check-watcher, /data/op-conductor-0]
            - name: op-conductor-1
              image: kubectl
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 10m, memory: 64Mi } }
              args: [exec, op-conductor-1, --container=replay, "--", /op-conductor-init, replay, --check-watcher, /data/op-conductor-1]
            - name: op-conductor-2
              image: kubectl
              securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
              resources: { requests: { cpu: 10m, memory: 64Mi } }
              args: [exec, op-conductor-2, --container=replay, "--", /op-conductor-init, replay, --check-watcher, /data/op-conductor-2]
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: op-conductor-watcher-check
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: op-conductor-watcher-check
rules:
  # Kubernetes cannot restrict `exec` to one container or command.
  - { apiGroups: [""], resources: [pods/exec], resourceNames: [op-conductor-0, op-conductor-1, op-conductor-2], verbs: [get, create] }
  - { apiGroups: [""], resources: [pods], resourceNames: [op-conductor-0, op-conductor-1, op-conductor-2], verbs: [get] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: op-conductor-watcher-check
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: op-conductor-watcher-check }
subjects:
  - { kind: ServiceAccount, name: op-conductor-watcher-check }
