# What a new cluster needs. After the first start, list network-policy instead of this directory.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - jobs.yaml
  - ../network-policy
