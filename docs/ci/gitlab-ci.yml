# A job template for GitLab CI. Include it in your .gitlab-ci.yml:
#
#   include:
#     - local: ci/gitlab-ci.yml # the path of this file
#       inputs: { image: ghcr.io/OWNER/op-conductor-init:VERSION-ci, state-dir: raft-state }
#
# If an input is empty, the job uses the matching project variable, such as TARGETS. See docs/guides/ci.md.
spec:
  inputs:
    image:
      description: The CI image of op-conductor-init, which the release workflow builds in your copy of the repository
    state-dir:
      description: State to test, either a directory with one subdirectory per server or a backup
      default: ""
    targets:
      description: Comma-separated op-conductor releases to test
      default: ""
    upgrades:
      description: Comma-separated upgrades to test, each in the form FROM..TO
      default: ""
    config:
      description: TOML file with flags for the verify and gate commands
      default: ""
---
op-conductor-state:
  image: $[[ inputs.image ]]
  services:
    - name: docker:dind
      alias: docker
      # The Kubernetes executor waits for a service only if the service has this variable.
      variables:
        HEALTHCHECK_TCP_PORT: "2376"
  variables:
    # The service creates the certificates. The runner must share /certs/client between the service and the job.
    DOCKER_HOST: tcp://docker:2376
    DOCKER_TLS_CERTDIR: /certs
    DOCKER_TLS_VERIFY: "1"
    DOCKER_CERT_PATH: /certs/client
  script:
    - if [ -n "$[[ inputs.state-dir ]]" ]; then export STATE_DIR="$[[ inputs.state-dir ]]"; fi
    - if [ -n "$[[ inputs.targets ]]" ]; then export TARGETS="$[[ inputs.targets ]]"; fi
    - if [ -n "$[[ inputs.upgrades ]]" ]; then export UPGRADES="$[[ inputs.upgrades ]]"; fi
    - if [ -n "$[[ inputs.config ]]" ]; then export CONFIG="$[[ inputs.config ]]"; fi
    # A project variable reaches every job, but only a job with a new image can use DEPLOYED. An empty image name must still fail.
    - if [ "${NEWEST:-}" != true ] && [ -z "${OP_CONDUCTOR_INIT_GATE_IMAGE+set}" ]; then unset DEPLOYED; fi
    - images.sh load .op-conductor-images/images.tar || true
    - check.sh
  after_script:
    - images.sh save .op-conductor-images/images.tar
  # All unprotected branches share this cache. GitLab keeps a separate cache for protected branches.
  cache:
    key: op-conductor-images
    paths: [.op-conductor-images]
    when: always
  artifacts:
    when: always
    paths: [reports]
    reports:
      junit: reports/*.xml
# In a scheduled pipeline, this job tests your state with the newest op-conductor release.
op-conductor-newest:
  extends: op-conductor-state
  variables:
    NEWEST: "true"
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule"
