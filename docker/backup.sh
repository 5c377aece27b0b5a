#!/usr/bin/env bash
# Backs up the running servers of compose.yaml to work/backups, and keeps the latest 14 backups.
# The script prints only warnings and errors, as cron expects.
set -euo pipefail
cd "$(dirname "$0")"

op_conductor_init() {
    docker compose --progress quiet run --rm -T op-conductor-init "$@" --quiet
}

# Pruning also follows a failed backup, because a backup of state with errors is kept, and a full disk would halt the chain.
# It never deletes the last valid backup.
status=0
op_conductor_init backup raft-state backups --archive || status=$?
op_conductor_init backups prune backups --keep 14
exit "$status"
