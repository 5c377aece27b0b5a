# A job for GitLab. In .gitlab-ci.yml:
#
#   include:
#     - local: ci/gitlab-ci.yml # where this file is
#       inputs: { image: ghcr.io/OWNER/op-conductor-init:VERSION-ci, state-dir: raft-state }
#
# Variables of the project, such as TARGETS, count where an input is empty. docs/guides/ci.md says more.
spec:
  inputs:
    image:
      description: The image for CI that each release publishes
    state-dir:
      description: Directory with a directory for each server, or a backup
      default: ""
    targets:
      description: Releases of op-conductor, with commas
      default: ""
    upgrades:
      description: FROM..TO, with commas
      default: ""
    config:
      description: File with flags of verify and gate
      default: ""
---
op-conductor-state:
  image: $[[ inputs.image ]]
  services:
    - name: docker:dind
      alias: docker
      command: [--tls=false]
  variables:
    DOCKER_HOST: tcp://docker:2375
    DOCKER_TLS_CERTDIR: ""
  script:
    - if [ -n "$[[ inputs.state-dir ]]" ]; then export STATE_DIR="$[[ inputs.state-dir ]]"; fi
    - if [ -n "$[[ inputs.targets ]]" ]; then export TARGETS="$[[ inputs.targets ]]"; fi
    - if [ -n "$[[ inputs.upgrades ]]" ]; then export UPGRADES="$[[ inputs.upgrades ]]"; fi
    - if [ -n "$[[ inputs.config ]]" ]; then export CONFIG="$[[ inputs.config ]]"; fi
    - images.sh load .op-conductor-images/images.tar || true
    - check.sh
  after_script:
    - images.sh save .op-conductor-images/images.tar
  # One for all branches; GitLab keeps another one for protected branches.
  cache:
    key: op-conductor-images
    paths: [.op-conductor-images]
    when: always
  artifacts:
    when: always
    paths: [reports]
    reports:
      junit: reports/*.xml
# In a scheduled pipeline: the day after a release of op-conductor, it is known whether it takes the state.
op-conductor-newest:
  extends: op-conductor-state
  variables:
    NEWEST: "true"
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
