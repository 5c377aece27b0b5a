#!/usr/bin/env bash
# Streams a backup of the Raft state to an rclone remote. Install this file in /usr/local/bin.
# Usage: op-conductor-offsite-backup.sh STATE_DIR REMOTE:PATH

# Without pipefail, a failed backup would count as the successful upload of an empty file.
set -euo pipefail
state_dir=$1
destination=$2

# The upload gets its final name only after both commands have succeeded. The next run overwrites a failed upload.
partial=$destination/$HOSTNAME.partial
op-conductor-init backup "$state_dir" - | rclone rcat "$partial"
rclone moveto "$partial" "$destination/raft-backup-$(date -u +%Y%m%d-%H%M%S)-$HOSTNAME.tar.zst"
