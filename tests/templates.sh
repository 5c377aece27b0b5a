#!/usr/bin/env bash
# Plays what docs/ci gives to others: the action and the workflows through actionlint, and the template for GitLab in an emulator
# of its runner, with a state and without one. Arguments: the directory with the program, and what to boot.
# Installs actionlint (with Go) and gitlab-ci-local (with npm, for Node 20 or newer) into target/ci when they aren't on the PATH.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD program=$(realpath "${1:-target/debug}") targets=${2:-raft:1.7.3}
tools=$root/target/ci
export PATH=$PATH:$tools/bin:$tools/node_modules/.bin
command -v actionlint >/dev/null || GOBIN=$tools/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
command -v gitlab-ci-local >/dev/null || npm install --silent --no-audit --no-fund --prefix "$tools" gitlab-ci-local@4.61
place=$(mktemp -d)
trap 'rm -rf "$place"' EXIT

mkdir -p "$place/.github/workflows"
cp action.yml "$place"
cp .github/workflows/*.yml "$place/.github/workflows"
sed 's#OWNER/op-conductor-init@REF#./#' docs/ci/github-workflow.yml >"$place/.github/workflows/state.yml"
sed 's#OWNER/op-conductor-init@REF#./#' docs/ci/github-image-change.yml >"$place/.github/workflows/image.yml"
cd "$place"
git init --quiet --initial-branch main
actionlint
echo "actionlint: fine"

mkdir ci
cp "$root/docs/ci/gitlab-ci.yml" ci
cat >.gitlab-ci.yml <<EOF
variables:
  STATE_DIR: state-of-the-project
include:
  - local: ci/gitlab-ci.yml
    inputs: { image: "none", targets: "$targets" }
EOF
git add --all
git -c user.name=test -c user.email=test@example.org commit --quiet --message test
git remote add origin git@example.org:test/test.git
# The template is validated with its Docker service, but runs without it, because the emulator would pull that unused image.
gitlab-ci-local --list
echo "op-conductor-state: { services: [] }" >>.gitlab-ci.yml
# Without the image: its scripts and the program are on the PATH, and Docker is this machine's.
play() {
    PATH=$program:$root/docs/ci:$PATH gitlab-ci-local --force-shell-executor --no-artifacts-to-source \
        --variable "DOCKER_HOST=${DOCKER_HOST:-unix:///var/run/docker.sock}" op-conductor-state >"$place/log" 2>&1
}
if play; then cat "$place/log"; echo "a job without a state passed" >&2; exit 1; fi
grep -q state-of-the-project "$place/log" || { cat "$place/log" >&2; exit 1; }
"$program/op-conductor-init" generate --nodes a:1000,b:1000,c:1000 --server-ids a,b,c --initial-leader b \
    --unsafe-head "$root/tests/vectors/payload/v3.ssz" --output-dir state-of-the-project >/dev/null
git add --all
play || { cat "$place/log" >&2; exit 1; }
grep "OK: .* accepts " "$place/log"
