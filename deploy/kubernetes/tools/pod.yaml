# The pod in which run.sh runs op-conductor-init. The script replaces each @NAME@, mostly with values from the StatefulSet.
apiVersion: v1
kind: Pod
metadata:
  generateName: op-conductor-init-
  labels: { app.kubernetes.io/name: op-conductor-init }
spec:
  restartPolicy: Never
  # If the script cannot delete the pod, the pod stops by itself.
  activeDeadlineSeconds: 3600
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext: @POD_SECURITY_CONTEXT@
  imagePullSecrets: @IMAGE_PULL_SECRETS@
  tolerations: @TOLERATIONS@
  nodeName: @NODE_NAME@
  containers:
    - name: main
      image: @IMAGE@
      securityContext: @SECURITY_CONTEXT@
      resources: { requests: { cpu: 50m, memory: 128Mi } }
      args: @ARGS@
      workingDir: /work
      volumeMounts:
        - { name: data, mountPath: /data, readOnly: @READ_ONLY@ }
        - { name: work, mountPath: /work }
        - { name: tmp, mountPath: /tmp }
  volumes:
    - { name: data, @DATA_VOLUME@ }
    - { name: work, emptyDir: {} }
    - { name: tmp, emptyDir: {} }
