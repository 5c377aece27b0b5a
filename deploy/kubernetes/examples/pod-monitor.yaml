# Makes the Prometheus Operator scrape the component `metrics`. Add the labels that the podMonitorSelector of your Prometheus needs.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: op-conductor
spec:
  selector: { matchLabels: { app.kubernetes.io/name: op-conductor } }
  podMetricsEndpoints:
    - port: status-metrics
      path: /metrics.txt
      interval: 30s
      relabelings:
        # By default, `instance` is the address of the pod, so OpConductorStatusMissing would fire for a day after each restart.
        # If one Prometheus scrapes several chains, add __meta_kubernetes_namespace to the list, so that the values stay unique.
        - { sourceLabels: [__meta_kubernetes_pod_name], targetLabel: instance }
