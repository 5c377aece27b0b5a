# A patch that delays every start of the execution client, so that another server takes over before a crashed client returns.
# It assumes a container named op-reth whose image has a shell. It replaces `command`, so all arguments must be in `args`.
spec:
  # A rolling update would restart the leader's client, and could leave all clients sleeping at the same time.
  updateStrategy: { type: OnDelete, rollingUpdate: null }
  template:
    spec:
      containers:
        - name: op-reth
          # The delay is op-conductor's --healthcheck.unsafe-interval plus 20 seconds.
          command: [sh, -c, 'trap exit TERM; sleep 30 & wait; exec op-reth "$@"', op-reth]
          # Until this probe succeeds, the pod is not ready, and its liveness probe does not run. The client gets a day, because it
          # may repair its database first. If you have a startup probe, remove this one, and extend yours by the delay.
          startupProbe: { tcpSocket: { port: 8545 }, periodSeconds: 2, failureThreshold: 43200 }
