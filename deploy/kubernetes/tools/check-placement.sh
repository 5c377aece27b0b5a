#!/usr/bin/env bash
# Checks that no node holds pods of two servers. The pods of a server have the same number.
# The exit status is 0 if the servers are separate, 1 if they are not, and 2 if the place of a pod is unknown.
set -Eeuo pipefail
trap 'exit 2' ERR

readonly USAGE="Usage: check-placement.sh [--zones] STATEFULSET...

  --zones  Compare the zones of the nodes. This needs the permission to read nodes"

domain=node
if [ "${1:-}" = --zones ]; then
    domain=zone
    shift
fi
if [ $# -eq 0 ] || [[ $1 == -* ]]; then
    echo "$USAGE" >&2
    exit 2
fi

fail() {
    echo "error: $1" >&2
    exit 2
}

# Each line has a node or a zone, the number of a server, and the name of a pod.
rows=
for statefulset in "$@"; do
    replicas=$(kubectl get statefulset "$statefulset" --output 'jsonpath={.spec.replicas}')
    [ "$replicas" -gt 0 ] || fail "the StatefulSet $statefulset has no pods"
    for ((number = 0; number < replicas; number++)); do
        pod=$statefulset-$number
        place=$(kubectl get pod "$pod" --output 'jsonpath={.spec.nodeName}')
        if [ -n "$place" ] && [ "$domain" = zone ]; then
            place=$(kubectl get node "$place" --output 'jsonpath={.metadata.labels.topology\.kubernetes\.io/zone}')
        fi
        [ -n "$place" ] || fail "the pod $pod has no $domain"
        rows+="$place $number $pod"$'\n'
    done
done

conflicts=$(printf %s "$rows" | awk -v domain="$domain" '
    ($1 in server) && server[$1] != $2 { is_shared[$1] = 1 }
    { server[$1] = $2; pods[$1] = pods[$1] " " $3 }
    END { for (place in is_shared) print "FAILED: the " domain " " place " holds pods of several servers:" pods[place] }
')
if [ -n "$conflicts" ]; then
    echo "$conflicts"
    exit 1
fi
echo "OK: no $domain holds pods of two servers"
