#!/usr/bin/env bash
# Calls a JSON-RPC method on the published port of a Compose service, and prints the response.
# The exit status is 0 if the response has a result, 1 if it has an error, and 2 if there is no response.
set -euo pipefail
cd "$(dirname "$0")"

if [ $# -lt 2 ] || [ $# -gt 3 ] || [[ $1 != *:* ]]; then
    echo "Usage: rpc.sh SERVICE:PORT METHOD [JSON_ARRAY_OF_PARAMETERS]" >&2
    exit 2
fi
request="{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$2\",\"params\":${3:-[]}}"

# For a port that is not published, some releases of Compose succeed and print port 0.
if ! address=$(docker compose port "${1%:*}" "${1##*:}") || [[ $address != *:[1-9]* ]]; then
    echo "error: the service ${1%:*} is not running, or does not publish port ${1##*:}" >&2
    exit 2
fi

response=$(curl --silent --show-error --fail --max-time 60 --noproxy '*' --header 'Content-Type: application/json' \
    --data "$request" "http://$address") || exit 2
printf '%s\n' "$response"
grep -q '^{"jsonrpc":"2.0","id":1,"result":' <<<"$response"
