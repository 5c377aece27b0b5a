#!/usr/bin/env bash
# Builds a static binary and an image from scratch of it. Usage: build.sh [TAG [PROGRAM]]
# PROGRAM is the absolute path of a static binary named op-conductor-init to use instead.
set -euo pipefail
cd "$(dirname "$0")/.."
tag=${1:-op-conductor-init:local}
program=${2:-$(release/compile.sh)}
root=$(mktemp -d)
trap 'rm -rf "$root"' EXIT
install -d -m 1777 "$root/root/tmp"
tar -c -C docker Dockerfile -C "$(dirname "$program")" op-conductor-init -C "$root" root |
    docker build --quiet --tag "$tag" - >/dev/null
echo "$tag"
