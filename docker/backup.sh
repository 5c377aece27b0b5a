#!/usr/bin/env bash
# Backs up the running servers of compose.yaml to work/backups, and keeps the latest 14 backups.
# If the backup fails, no old backup is deleted. The script prints only warnings and errors, as cron expects.
set -euo pipefail
cd "$(dirname "$0")"

op_conductor_init() {
    docker compose --progress quiet run --rm -T op-conductor-init "$@" --quiet
}

op_conductor_init backup raft-state backups --archive
op_conductor_init backups prune backups --keep 14
