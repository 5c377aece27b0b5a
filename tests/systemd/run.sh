#!/usr/bin/env bash
# Runs the units in deploy/systemd on three hosts with real systemd. See README.md.
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/prerequisites.sh
source tests/runner/docker.sh
source tests/runner/printed_settings.sh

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
need_docker

if [ -z "${PROGRAM:-}" ]; then
    need_rust
    cargo build --locked --features gate
    PROGRAM=${CARGO_TARGET_DIR:-target}/debug/op-conductor-init
fi
if [ -z "${ORACLE_BIN:-}" ]; then
    need_go
    oracle/build.sh op-conductor:v0.9.4 stub op-node op-geth
    ORACLE_BIN=oracle/bin
fi
PRINTED_SETTINGS=$SCRATCH/settings.list
export PROGRAM ORACLE_BIN PRINTED_SETTINGS

# When the first process of a PID namespace ends, the kernel ends all others, and removes their mounts and networks.
unshare --pid --mount --net --cgroup --fork --kill-child=TERM --mount-proc tests/systemd/scenarios.sh &
scenarios_pid=$!
trap 'kill -KILL "$scenarios_pid"; exit 130' INT TERM
wait "$scenarios_pid"
trap - INT TERM

# The namespaces of the scenarios cannot reach Docker.
echo "==> gate applies the settings that seq-1 has printed"
expect_same_settings deploy/systemd/op-conductor.env "$PRINTED_SETTINGS"
