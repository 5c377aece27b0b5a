#!/bin/sh
# Runs verify and gate on a state, and writes their reports. action.yml and gitlab-ci.yml call this script.
# Usage: check.sh [verify|gate]. Without an argument, the script runs both commands. `check.sh releases` only lists upstream's releases.
# docs/reference/ci.md lists the environment variables that configure the script: `op-conductor-init explain reference/ci`.
# The exit status is that of verify if it is not 0, and otherwise that of gate.
set -u

# Prints upstream's releases of op-conductor, oldest first, without the release candidates. Fails if it finds none.
list_releases() {
    git ls-remote --refs --tags https://github.com/ethereum-optimism/optimism 'op-conductor/v*' | sed 's#.*/##' | sort -V | grep -v rc && return
    echo "git ls-remote listed no release of op-conductor: check the access to github.com" >&2
    return 2
}
if [ "${1:-}" = releases ]; then
    list_releases
    exit
fi

state=${STATE_DIR:-}
reports=${REPORTS:-reports}
step=${1:-both}
config=${CONFIG:-}
[ -n "$config" ] || [ ! -f gate.toml ] || config=gate.toml

# The reports of an earlier run must not stand for this one, however it ends.
[ "$step" = gate ] || rm -f "$reports/verify.xml" "$reports/verify.html"
[ "$step" = verify ] || rm -f "$reports/gate.xml" "$reports/gate.html"

# Ends the job because of a request that the script cannot use.
refuse() {
    prefix='error: '
    [ "${FORMAT:-}" != github ] || prefix=::error::
    echo "$prefix$1" >&2
    exit 2
}
case $step in verify | gate | both) ;; *) refuse "the argument must be verify or gate" ;; esac
case ${SAMPLE:-} in true | false | '') ;; *) refuse "SAMPLE must be true, false or empty" ;; esac
case ${NEWEST:-} in true | false | '') ;; *) refuse "NEWEST must be true, false or empty" ;; esac
if [ "${SAMPLE:-}" = true ] && [ -n "$state" ]; then
    refuse "SAMPLE is true, and STATE_DIR names a state: remove one of them"
fi
if [ "${SAMPLE:-}" = true ] && [ -n "$config" ] && echo "$config" | tr : '\n' | xargs -r grep -qs '^[^#]*state-dir'; then
    refuse "SAMPLE is true, and $config names a state: remove one of them"
fi

if [ -n "${DEPLOYED:-}" ] && [ "$step" != verify ]; then
    new_images=$(echo "${OP_CONDUCTOR_INIT_GATE_IMAGE:-}" | tr -s ',[:space:]' ' ')
    # NEWEST and UPGRADES replace the upgrades of a variable or a configuration file on request, but DEPLOYED alone must not.
    if [ "${NEWEST:-}" != true ]; then
        if [ "$new_images" = ' ' ]; then
            refuse "DEPLOYED is set, but there is nothing to upgrade to. Name the new image, set NEWEST to true, or remove DEPLOYED"
        elif [ -z "${UPGRADES:-}" ] && [ -n "${OP_CONDUCTOR_INIT_GATE_UPGRADE:-}" ]; then
            refuse "DEPLOYED would replace the upgrades in OP_CONDUCTOR_INIT_GATE_UPGRADE. List those in UPGRADES, or remove DEPLOYED"
        elif [ -z "${UPGRADES:-}" ] && [ -n "$(echo "$config" | tr : '\n' | xargs -r grep -s '^[^#]*upgrade *=')" ]; then
            refuse "DEPLOYED would replace the upgrades in $config. List those in UPGRADES, or remove DEPLOYED"
        fi
    fi
    for image in $new_images; do
        [ "$image" = "$DEPLOYED" ] || UPGRADES=${UPGRADES:+$UPGRADES,}$DEPLOYED..$image
    done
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

if [ "${NEWEST:-}" = true ] && [ "$step" != verify ]; then
    newest=$(list_releases | tail -1)
    [ -n "$newest" ] || exit $((verified ? verified : 2))
    image=us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor:$newest
    if [ -n "${DEPLOYED:-}" ]; then
        UPGRADES=${UPGRADES:+$UPGRADES,}$DEPLOYED..$image
    else
        export OP_CONDUCTOR_INIT_GATE_IMAGE="${OP_CONDUCTOR_INIT_GATE_IMAGE:+$OP_CONDUCTOR_INIT_GATE_IMAGE,}$image"
    fi
fi

accepted=0
if [ "$step" != verify ]; then
    op-conductor-init gate ${SAMPLE:+"--sample=$SAMPLE"} ${state:+--state-dir "$state"} ${TARGETS:+--target "$TARGETS"} \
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
