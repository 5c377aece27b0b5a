#!/usr/bin/env bash
# Runs the units in deploy/systemd on three hosts with real systemd. See README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/prerequisites.sh

[ "$(uname -s)" = Linux ] || missing "Linux" "run the test in a Linux virtual machine"
is_root || missing "root, for namespaces and mounts" "run the script as root"
[ -L /bin ] || missing "a merged /usr, which the hosts share" "use Debian 12, Ubuntu 22.04 or a later release"
need systemctl systemd
need unshare util-linux
need ip iproute2
need useradd passwd
need pgrep procps
need curl
need jq
need rclone

if [ -z "${PROGRAM:-}" ]; then
    need_rust
    cargo build --locked
    PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
fi
if [ -z "${ORACLE_BIN:-}" ]; then
    need_go
    oracle/build.sh op-conductor:v0.9.4 stub op-node op-geth
    ORACLE_BIN=oracle/bin
fi
export PROGRAM ORACLE_BIN

# When the first process of a PID namespace ends, the kernel ends all others, and removes their mounts and networks.
exec unshare --pid --mount --net --cgroup --fork --kill-child=TERM --mount-proc tests/systemd/scenarios.sh
