#!/usr/bin/env bash
# Fails if upstream has a release of op-conductor that the table of releases lacks. Also tests the upgrade from gate's default
# release to the newest one. It needs op-conductor-init on the PATH, Docker, and access to GitHub and to upstream's images.
set -euo pipefail
cd "$(dirname "$0")/.."

releases=$(docs/ci/check.sh releases)
status=0
for release in $releases; do
    # A unit test keeps this file equal to the table.
    if ! cut -d ' ' -f 1 tests/vectors/conductor-tags.txt | grep -xF "$release" >/dev/null; then
        echo "error: upstream has released op-conductor $release. Follow \"Add an op-conductor release\" in CONTRIBUTING.md" >&2
        status=1
    fi
done

SAMPLE=true NEWEST=true DEPLOYED=v0.9.4 docs/ci/check.sh gate || status=$?
exit "$status"
