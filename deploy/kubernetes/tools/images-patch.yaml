# Added to pod.yaml for --try-images. op-conductor-init starts only after the other images of the StatefulSet have run.
spec:
  initContainers:
    - name: op-conductor
      image: @CONDUCTOR_IMAGE@
      securityContext: @SECURITY_CONTEXT@
      resources: { requests: { cpu: 10m, memory: 64Mi } }
      command: [op-conductor, --version]
    - name: shell
      image: @SHELL_IMAGE@
      securityContext: @SECURITY_CONTEXT@
      resources: { requests: { cpu: 10m, memory: 16Mi } }
      command: [sh, -c, "true"]
