#!/usr/bin/env bash
# Runs `status` in the process and network namespaces of a running server, where it also sees the server's flags, Raft log and disk.
# The exit status is that of `status`, or 2 if the server is not running.
set -euo pipefail
cd "$(dirname "$0")"

if [ $# -eq 0 ] || [[ $1 == -* ]]; then
    echo "Usage: status.sh SERVICE [FLAG_OF_STATUS]..." >&2
    exit 2
fi
if ! container=$(docker compose ps --quiet --status running "$1") || [ -z "$container" ]; then
    echo "error: the service $1 is not running" >&2
    exit 2
fi
user=$(docker inspect --format '{{.Config.User}}' "$container") || exit 2
image=$(docker compose --profile tools config --images op-conductor-init) || exit 2

# A Compose service with these namespaces would depend on the server, so `docker compose run` could recreate the server.
exec docker run --rm --pid "container:$container" --network "container:$container" --user "$user" \
    --volume "$PWD/work:/work:ro,z" --volume "$PWD/config.toml:/config.toml:ro,z" \
    "$image" status --members /config.toml --saved-blocks /work/raft-state-replay "${@:2}"
