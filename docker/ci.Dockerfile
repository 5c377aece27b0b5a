# The image for CI jobs, which contains the tool, the scripts in docs/ci, and the Docker client. publish.sh builds it.
ARG BASE=docker:cli
FROM $BASE
COPY op-conductor-init check.sh images.sh /usr/local/bin/
ENTRYPOINT []
