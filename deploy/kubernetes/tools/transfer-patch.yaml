# Added to pod.yaml for --upload and --download. The image of op-conductor-init has no program that could transfer files.
spec:
  initContainers:
    # This container delays op-conductor-init until the script has uploaded the files.
    - name: upload
      image: @SHELL_IMAGE@
      securityContext: @SECURITY_CONTEXT@
      resources: { requests: { cpu: 10m, memory: 16Mi } }
      command: [sh, -c, "trap 'exit 1' TERM; until [ -e /work/.uploaded ]; do sleep 0.2; done"]
      volumeMounts: [{ name: work, mountPath: /work }]
  containers:
    # This container keeps the files available after op-conductor-init has exited.
    - name: download
      image: @SHELL_IMAGE@
      securityContext: @SECURITY_CONTEXT@
      resources: { requests: { cpu: 10m, memory: 16Mi } }
      command: [sh, -c, "trap exit TERM; sleep 3600 & wait"]
      volumeMounts: [{ name: work, mountPath: /work }]
