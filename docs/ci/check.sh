#!/bin/sh
# Runs verify and gate on a state, and writes their reports. action.yml and gitlab-ci.yml call this script.
# Usage: check.sh [verify|gate]. Without an argument, the script runs both commands.
# docs/guides/ci.md lists the environment variables that configure the script: `op-conductor-init explain guides/ci`.
# The exit status is that of verify if it is not 0, and otherwise that of gate.
set -u
state=${STATE_DIR:-}
reports=${REPORTS:-reports}
step=${1:-both}
config=${CONFIG:-}
[ -n "$config" ] || [ ! -f gate.toml ] || config=gate.toml
if [ "${SAMPLE:-}" = true ] && [ -n "$config" ] && echo "$config" | tr : '\n' | xargs -r grep -qs '^[^#]*state-dir'; then
    echo "SAMPLE is true, and $config names a state: remove one of them" >&2
    exit 2
fi
# Counts where nothing else names a state: without one, gate would boot a sample.
defaults=$(mktemp) || exit 2
trap 'rm -f "$defaults"' EXIT
[ "${SAMPLE:-}" = true ] || echo 'state-dir = "raft-state"' >"$defaults" || exit 2
export OP_CONDUCTOR_INIT_CONFIG="$config:$defaults" OP_CONDUCTOR_INIT_FORMAT="${FORMAT:-text}"
# Without it there are no reports, and the verdict is the same.
{ mkdir -p "$reports" && [ -w "$reports" ]; } || reports=

verified=0
if [ "$step" != gate ] && [ "${SAMPLE:-}" != true ]; then
    op-conductor-init verify ${state:+--state-dir "$state"} ${FAIL_ON:+--fail-on "$FAIL_ON"} \
        ${reports:+--junit "$reports/verify.xml" --html "$reports/verify.html"} || verified=$?
fi

if [ -n "${DEPLOYED:-}" ] && [ "$step" != verify ]; then
    # --upgrade would replace the upgrades of a configuration file.
    configured=$(echo "$config" | tr : '\n' | xargs -r grep -s '^[^#]*upgrade *=')
    if [ -n "${OP_CONDUCTOR_INIT_GATE_IMAGE:-}" ] && [ -z "$configured" ]; then
        for image in $(echo "$OP_CONDUCTOR_INIT_GATE_IMAGE" | tr , ' '); do
            [ "$image" = "$DEPLOYED" ] || UPGRADES=${UPGRADES:+$UPGRADES,}$DEPLOYED..$image
        done
    elif [ "${NEWEST:-}" != true ]; then
        prefix='warning: '
        [ "${FORMAT:-}" != github ] || prefix=::warning::
        echo "${prefix}deployed has no effect. It needs newest, or images and no upgrade in a configuration file" >&2
    fi
fi

if [ "${NEWEST:-}" = true ] && [ "$step" != verify ]; then
    images=us-docker.pkg.dev/oplabs-tools-artifacts/images
    newest=$(git ls-remote --refs --tags https://github.com/ethereum-optimism/optimism 'op-conductor/v*' |
        sed 's#.*/##' | grep -v rc | sort -V | tail -1)
    if [ -z "$newest" ]; then
        echo "NEWEST is true, but git ls-remote listed no release of op-conductor: check the access to github.com" >&2
        exit $((verified ? verified : 2))
    fi
    # Some releases are only in the second place.
    for image in "$images/op-conductor:$newest" "$images/nexus/op-conductor:$newest"; do
        ! docker manifest inspect "$image" >/dev/null 2>&1 || break
    done
    if [ -n "${DEPLOYED:-}" ]; then
        UPGRADES=${UPGRADES:+$UPGRADES,}$DEPLOYED..$image
    else
        export OP_CONDUCTOR_INIT_GATE_IMAGE="${OP_CONDUCTOR_INIT_GATE_IMAGE:+$OP_CONDUCTOR_INIT_GATE_IMAGE,}$image"
    fi
fi

accepted=0
if [ "$step" != verify ]; then
    [ "${SAMPLE:-}" != true ] || state=
    sample=
    [ "${SAMPLE:-}" != true ] || sample=--sample
    op-conductor-init gate $sample ${state:+--state-dir "$state"} ${TARGETS:+--target "$TARGETS"} \
        ${UPGRADES:+--upgrade "$UPGRADES"} ${FAIL_ON:+--fail-on "$FAIL_ON"} \
        ${reports:+--junit "$reports/gate.xml" --html "$reports/gate.html"} &
    # A cancelled job signals only this script, but gate needs the signal to write its reports. Each signal interrupts wait.
    gate=$!
    trap 'waiting=true; kill -TERM "$gate" 2>/dev/null' INT TERM
    waiting=true
    while [ "$waiting" = true ]; do
        waiting=false
        wait "$gate" || accepted=$?
    done
fi

[ "$verified" -eq 0 ] || exit "$verified"
exit "$accepted"
