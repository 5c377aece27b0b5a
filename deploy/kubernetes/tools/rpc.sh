#!/usr/bin/env bash
# Calls a JSON-RPC method on a pod through `kubectl port-forward`, and prints the response.
# The exit status is 0 if the response has a result, 1 if it has an error, and 2 if there is no response.
set -euo pipefail

if [ $# -lt 2 ] || [ $# -gt 3 ] || [[ $1 != *:* ]]; then
    echo "Usage: rpc.sh POD:PORT METHOD [JSON_ARRAY_OF_PARAMETERS]" >&2
    exit 2
fi
pod=${1%:*}
pod_port=${1##*:}
request="{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"$2\",\"params\":${3:-[]}}"

log=$(mktemp)
kubectl port-forward --address 127.0.0.1 "pod/$pod" ":$pod_port" >"$log" 2>&1 &
forwarder=$!
trap 'kill "$forwarder" 2>/dev/null || true; rm -f "$log"' EXIT

# kubectl chooses a free local port, and prints it as soon as it listens.
until [[ $(<"$log") =~ Forwarding\ from\ (127\.0\.0\.1:[0-9]+)\  ]]; do
    if ! kill -0 "$forwarder" 2>/dev/null; then
        cat "$log" >&2
        exit 2
    fi
    sleep 0.1
done

response=$(curl --silent --show-error --fail --max-time 60 --noproxy '*' --header 'Content-Type: application/json' \
    --data "$request" "http://${BASH_REMATCH[1]}") || exit 2
printf '%s\n' "$response"
grep -q '^{"jsonrpc":"2.0","id":1,"result":' <<<"$response"
