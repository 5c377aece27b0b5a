# From inside a pod, a new cluster looks the same as an existing cluster whose servers are all down. These two jobs manage a
# marker that tells the difference. The first job creates the ConfigMap with `first-start=true`; if the ConfigMap already exists,
# the job fails and changes nothing. The second job sets the marker to false as soon as all pods are ready. The number of pods
# that it waits for must equal `replicas` in statefulset.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  name: op-conductor-first-start
spec:
  # The retries take about 15 minutes. If all of them fail, see "Retry a failed first start" in docs/runbooks/kubernetes.md.
  backoffLimit: 8
  template:
    spec:
      serviceAccountName: op-conductor-first-start
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
      restartPolicy: Never
      containers:
        - name: begin
          image: kubectl
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 50m, memory: 64Mi } }
          args: [create, configmap, op-conductor-first-start, --from-literal=first-start=true]
---
apiVersion: batch/v1
kind: Job
metadata:
  name: op-conductor-first-start-done
spec:
  backoffLimit: 100
  template:
    spec:
      serviceAccountName: op-conductor-first-start
      securityContext: { runAsNonRoot: true, runAsUser: 1000, seccompProfile: { type: RuntimeDefault } }
      restartPolicy: OnFailure
      initContainers:
        - name: wait
          image: kubectl
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 50m, memory: 64Mi } }
          args: [wait, "--for=jsonpath={.status.readyReplicas}=3", statefulset/op-conductor, --timeout=1h]
      containers:
        - name: end
          image: kubectl
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          resources: { requests: { cpu: 50m, memory: 64Mi } }
          args: [patch, configmap, op-conductor-first-start, '--patch={"data":{"first-start":"false"}}']
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: op-conductor-first-start
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: op-conductor-first-start
rules:
  # Kubernetes cannot restrict the `create` permission to one resource name.
  - { apiGroups: [""], resources: [configmaps], verbs: [create] }
  - { apiGroups: [""], resources: [configmaps], resourceNames: [op-conductor-first-start], verbs: [get, patch] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [get, list, watch] }
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: op-conductor-first-start
roleRef: { apiGroup: rbac.authorization.k8s.io, kind: Role, name: op-conductor-first-start }
subjects:
  - { kind: ServiceAccount, name: op-conductor-first-start }
