FROM scratch
# This step must come first. Otherwise, the legacy Docker builder loses the platform of the image.
COPY op-conductor-init /op-conductor-init
# The tool unpacks backup archives in /tmp, so the image needs that directory.
COPY root /
USER 65532:65532
ENTRYPOINT ["/op-conductor-init"]
ARG VERSION=local
ARG REVISION=
LABEL org.opencontainers.image.title="op-conductor-init" \
    org.opencontainers.image.description="Bootstrap, inspect, back up and recover the Raft state of op-conductor high-availability clusters" \
    org.opencontainers.image.licenses="MIT OR Apache-2.0" \
    org.opencontainers.image.version="$VERSION" \
    org.opencontainers.image.revision="$REVISION"
