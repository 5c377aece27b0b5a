#!/usr/bin/env bash
# Runs op-conductor-init in a temporary pod, prints its output, and exits with its exit status.
set -Eeuo pipefail

readonly USAGE="Usage: run.sh [OPTION]... SUBCOMMAND [ARGUMENT]...

  --claim NAME     Mount this PersistentVolumeClaim at /data, read-only
  --writable       Mount the claim with write access
  --upload FILE    Copy this local file into the working directory of the pod. Repeatable
  --download NAME  If the subcommand succeeds, or Ctrl-C ends its --watch, copy this file from there to the current directory
  --try-images     First run the other images of the StatefulSet. The subcommand is then optional

The pod uses the image and the user of the init container 'state' in the StatefulSet \$STATEFULSET (default: op-conductor).
If the script itself fails, the exit status is 2."
readonly START_TIMEOUT_SECONDS=180

tools_dir=$(dirname "${BASH_SOURCE[0]}")
statefulset=${STATEFULSET:-op-conductor}
claim=
read_only=true
uploads=()
download=
tries_images=false
pod=

fail() {
    echo "error: $1" >&2
    exit 2
}

# shellcheck disable=SC2317 # The EXIT trap calls this function.
delete_pod() {
    if [ -n "$pod" ]; then
        kubectl delete pod "$pod" >/dev/null || true
    fi
}

# Prints a field of the StatefulSet's pod spec. kubectl prints lists and objects as JSON, which is valid YAML.
template_field() {
    kubectl get statefulset "$statefulset" --output "jsonpath={.spec.template.spec.$1}"
}

# Prints the arguments as a YAML list. Kubernetes expands $(NAME) in arguments unless the dollar sign is doubled.
yaml_list() {
    printf '['
    for argument in "$@"; do
        printf "'%s', " "$(printf '%s\n' "$argument" | sed -e "s/'/''/g" -e 's/\$/$$/g')"
    done
    printf ']'
}

# Replaces @NAME@ in the variable `text` with a value.
substitute() {
    while [[ $text == *"@$1@"* ]]; do
        text=${text%%"@$1@"*}$2${text#*"@$1@"}
        [[ $2 != *"@$1@"* ]] || fail "a value must not contain @$1@"
    done
}

# Sets the variable `text` to a manifest of this directory, with all placeholders replaced.
render() {
    text=$(grep -v '^ *#' "$tools_dir/$1")
    substitute IMAGE "$image"
    substitute CONDUCTOR_IMAGE "$conductor_image"
    substitute SHELL_IMAGE "${shell_image:-busybox:1.37.0-musl}"
    substitute SECURITY_CONTEXT "$security_context"
    substitute POD_SECURITY_CONTEXT "$pod_security_context"
    substitute IMAGE_PULL_SECRETS "$image_pull_secrets"
    substitute TOLERATIONS "$tolerations"
    substitute NODE_NAME "\"$node_name\""
    substitute DATA_VOLUME "$data_volume"
    substitute READ_ONLY "$read_only"
    substitute ARGS "$arguments"
}

read_statefulset() {
    image=$(template_field 'initContainers[?(@.name=="state")].image')
    [ -n "$image" ] || fail "the StatefulSet $statefulset has no init container named state"
    security_context=$(template_field 'initContainers[?(@.name=="state")].securityContext')
    conductor_image=$(template_field 'containers[?(@.name=="op-conductor")].image')
    shell_image=$(template_field 'containers[?(@.name=="readiness")].image')
    pod_security_context=$(template_field securityContext)
    image_pull_secrets=$(template_field imagePullSecrets)
    tolerations=$(template_field tolerations)
}

# A volume that is in use can be mounted only on the same node. The claim data-POD belongs to the pod POD.
choose_volume() {
    node_name=
    data_volume='emptyDir: {}'
    if [ -n "$claim" ]; then
        kubectl get persistentvolumeclaim "$claim" >/dev/null
        data_volume="persistentVolumeClaim: { claimName: $claim, readOnly: $read_only }"
    fi
    if [[ $claim == *-"$statefulset"-[0-9]* ]]; then
        node_name=$(kubectl get pod "$statefulset-${claim##*-}" --ignore-not-found --output 'jsonpath={.spec.nodeName}')
    fi
}

has_transfers() {
    [ "${#uploads[@]}" -gt 0 ] || [ -n "$download" ]
}

create_pod() {
    local manifest
    render pod.yaml
    manifest=$text
    if has_transfers; then
        render transfer-patch.yaml
        manifest=$(kubectl patch --local --filename - --patch "$text" --output yaml <<<"$manifest")
    fi
    if $tries_images; then
        render images-patch.yaml
        manifest=$(kubectl patch --local --filename - --patch "$text" --output yaml <<<"$manifest")
    fi
    pod=$(kubectl create --filename - --output 'jsonpath={.metadata.name}' <<<"$manifest")
}

# Prints the state of a container as JSON.
container_state() {
    local filter="[?(@.name==\"$1\")].state"
    kubectl get pod "$pod" --output "jsonpath={.status.initContainerStatuses$filter}{.status.containerStatuses$filter}"
}

wait_until_started() {
    local deadline=$((SECONDS + START_TIMEOUT_SECONDS))
    until [[ $(container_state "$1") == *startedAt* ]]; do
        if [ "$SECONDS" -ge "$deadline" ]; then
            kubectl events --for "pod/$pod" >&2
            fail "the container $1 of the pod $pod did not start"
        fi
        sleep 1
    done
}

upload_files() {
    wait_until_started upload
    for file in ${uploads[@]+"${uploads[@]}"}; do
        kubectl cp --container upload --no-preserve "$file" "$pod:/work/$(basename "$file")"
    done
    # The container exits as soon as the file exists, which can end the command with an error.
    kubectl exec "$pod" --container upload -- touch /work/.uploaded 2>/dev/null || true
}

# Prints the log until op-conductor-init exits, and sets the variable `exit_status`.
follow_log() {
    local state
    wait_until_started main
    kubectl logs --follow "$pod" --container main || true
    while true; do
        state=$(container_state main)
        if [[ $state =~ \"exitCode\":([0-9]+) ]]; then
            exit_status=${BASH_REMATCH[1]}
            return
        fi
        sleep 1
    done
}

download_file() {
    wait_until_started download
    kubectl exec "$pod" --container download -- cat "/work/$download" >"$download.partial"
    mv "$download.partial" "$download"
}

trap 'exit 2' ERR
trap delete_pod EXIT

while [ $# -gt 0 ]; do
    case $1 in
    --claim | --upload | --download) [ $# -ge 2 ] || fail "$1 needs a value" ;;
    esac
    case $1 in
    --claim) claim=$2 && shift ;;
    --upload) uploads+=("$2") && shift ;;
    --download) download=$2 && shift ;;
    --writable) read_only=false ;;
    --try-images) tries_images=true ;;
    --help) echo "$USAGE" && exit ;;
    -*) fail "unknown option $1"$'\n\n'"$USAGE" ;;
    *) break ;;
    esac
    shift
done
if $tries_images && [ $# -eq 0 ]; then
    set -- --version
fi
[ $# -gt 0 ] || fail "a subcommand is required"$'\n\n'"$USAGE"
[ ! -e "$download" ] || fail "$download already exists"
arguments=$(yaml_list "$@")

read_statefulset
choose_volume
create_pod
if has_transfers; then
    upload_files
fi
# A watch never ends by itself, and rewrites its report after every check.
if [ -n "$download" ] && [[ " $* " == *" --watch "* ]]; then
    trap 'download_file && exit 130' INT
fi
follow_log
if [ -n "$download" ] && [ "$exit_status" -eq 0 ]; then
    download_file
fi
exit "$exit_status"
