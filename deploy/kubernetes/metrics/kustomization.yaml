# Serves the metrics of `status` at http://POD:7310/metrics.txt. See "Enable the metrics" in docs/guides/kubernetes.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: { kind: StatefulSet, name: op-conductor }
    path: container-patch.yaml
