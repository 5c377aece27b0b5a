# Read docs/guides/kubernetes.md first. Then run: kubectl apply -k deploy/kubernetes
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - service.yaml
  - cluster.yaml
  - statefulset.yaml
  # Only a new cluster lists first-start, which includes network-policy. On a running cluster, a policy can cut the op-nodes off.
  - first-start
  - backup.yaml
  - watcher-check.yaml
# The guide says when to enable each of these components.
components:
  # - placement
  # - metrics
  # - migration
configMapGenerator:
  # The name is fixed, so that running pods see a changed file.
  - { name: op-conductor-members, files: [config.toml], options: { disableNameSuffixHash: true } }
labels:
  - pairs: { app.kubernetes.io/part-of: op-conductor }
images:
  - { name: op-conductor-init, newTag: local }
  - { name: op-conductor, newName: us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor, newTag: v0.9.4 } # Choose a release.
  # This image must be linked statically, because the replay container runs a copy of its program.
  - { name: busybox, newTag: 1.37.0-musl }
  - { name: kubectl, newName: registry.k8s.io/kubectl, newTag: v1.34.1 }
