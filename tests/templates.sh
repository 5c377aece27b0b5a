#!/usr/bin/env bash
# Plays what docs/ci gives to others: the action and the workflows through actionlint and github_runner.py, and the template for
# GitLab in an emulator of its runner, with a state and without one. Arguments: the directory with the program, and what to boot.
# Installs actionlint (with Go) and gitlab-ci-local (with npm, for Node 20 or newer) into target/ci when they aren't on the PATH.
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD program=$(realpath "${1:-${CARGO_TARGET_DIR:-target}/debug}") targets=${2:-raft:1.7.3}
tools=$root/target/ci
export PATH=$PATH:$tools/bin:$tools/node_modules/.bin
command -v actionlint >/dev/null || GOBIN=$tools/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12
command -v gitlab-ci-local >/dev/null || npm install --silent --no-audit --no-fund --prefix "$tools" gitlab-ci-local@4.61
scratch=$(mktemp -d)
place=$scratch/project
trap 'rm -rf "$scratch"' EXIT

mkdir -p "$place/.github/workflows"
cp action.yml "$place"
cp .github/workflows/*.yml "$place/.github/workflows"
sed 's#OWNER/op-conductor-init@REF#./#' docs/ci/github-workflow.yml >"$place/.github/workflows/state.yml"
sed 's#OWNER/op-conductor-init@REF#./#' docs/ci/github-image-change.yml >"$place/.github/workflows/image.yml"
sed 's#OWNER/op-conductor-init@REF#./#' docs/ci/github-fork.yml >"$place/.github/workflows/fork.yml"
cd "$place"
git init --quiet --initial-branch main
actionlint
echo "actionlint: fine"

# GitHub's runner unpacks the files of the action outside the workspace.
action=$scratch/action
cache=$scratch/cache
log=$scratch/job.log
mkdir "$action" "$cache" "$scratch/stubs" "$scratch/empty"
git -C "$root" ls-files -z | tar -C "$root" --null --files-from - -c | tar -C "$action" -x
# curl finds no published release, and cargo copies the program that the variable BUILT_PROGRAM names instead of compiling.
printf '#!/bin/sh\nexit 22\n' >"$scratch/stubs/curl"
cat >"$scratch/stubs/cargo" <<'EOF'
#!/bin/sh
echo "cargo was called"
# The last argument is the target directory.
for target_dir; do :; done
mkdir -p "$target_dir/release" && cp "$BUILT_PROGRAM" "$target_dir/release/op-conductor-init"
EOF
printf '#!/bin/sh\nexec "%s" "$@"\n' "$program/op-conductor-init" >"$scratch/real-program"
chmod +x "$scratch"/stubs/* "$scratch/real-program"
export BUILT_PROGRAM=$scratch/real-program

fail() {
    cat "$log" >&2
    echo "error: $1" >&2
    exit 1
}

# run_github_job WORKSPACE WORKFLOW JOB
run_github_job() {
    (cd "$1" && PATH=$scratch/stubs:$PATH GITHUB_SERVER_URL=https://github.invalid \
        "$root/tests/github_runner.py" "$2" "$3" "$action" "$cache") >"$log" 2>&1
}

count_cache_entries() {
    find "$cache" -type f | wc -l
}

# expect_builds COUNT SITUATION: runs a job whose gate fails, because the workspace has no state. The job must build and save the
# program COUNT times.
expect_builds() {
    local entry_count
    entry_count=$(count_cache_entries)
    if run_github_job "$scratch/empty" "$root/docs/ci/github-workflow.yml" state; then fail "$2: a job without a state passed"; fi
    grep -q '^failure: Test the state' "$log" || fail "$2: gate did not fail"
    grep -q '^::error.*raft-state' "$log" || fail "$2: the program did not run"
    [ "$(grep -c '^cargo was called' "$log")" = "$1" ] || fail "$2: expected $1 builds"
    [ "$(count_cache_entries)" -eq $((entry_count + $1)) ] || fail "$2: expected $1 new cache entries"
}

if BUILT_PROGRAM=$scratch/missing run_github_job "$scratch/empty" "$root/docs/ci/github-workflow.yml" state; then
    fail "a job whose build failed passed"
fi
grep -q '^failure: Build' "$log" || fail "the build did not fail"
grep -q '^skipped: Cache op-conductor-init' "$log" || fail "a failed build was saved"
expect_builds 1 "an empty cache"
# shellcheck source=/dev/null
system=$(. /etc/os-release && echo "$ID-${VERSION_ID:-}")
compgen -G "$cache/*-Linux-X64-$system-*" >/dev/null || fail "the key lacks the platform or $system"
expect_builds 0 "the same action"
mv "$action" "$scratch/moved"
action=$scratch/moved
mkdir "$action/.git" "$action/target"
touch "$action/.git/HEAD" "$action/target/CACHEDIR.TAG" "$action/src/lib.rs"
expect_builds 0 "another checkout of the same files"
RUNNER_ARCH=ARM64 expect_builds 1 "another architecture"
# The last file is new. It stands for a directory from which a later release embeds a file.
mkdir "$action/assets"
for file in src/lib.rs Cargo.lock .cargo/config.toml docs/guides/ci.md oracle/stack/l1.json tests/vectors/payload/v3.ssz assets/new; do
    echo >>"$action/$file"
    expect_builds 1 "a change to $file"
done
echo "cache of the action: fine"

# The action runs twice in one job, with a program that always succeeds.
cache=$scratch/twice-cache
mkdir "$cache"
printf '#!/bin/sh\necho op-conductor-init\n' >"$scratch/passing-program"
chmod +x "$scratch/passing-program"
echo 'jobs: { twice: { steps: [uses: OWNER/op-conductor-init@REF, uses: OWNER/op-conductor-init@REF] } }' >"$scratch/twice.yml"
BUILT_PROGRAM=$scratch/passing-program run_github_job "$scratch/empty" "$scratch/twice.yml" twice || fail "the second use of the action failed"
[ "$(grep -c '^artifact: gate-twice-' "$log")" = 2 ] || fail "expected an artifact for each use of the action"
echo "two uses of the action: fine"

# The workflow for a fork builds a small Go program. In place of gate, a script prints its arguments
# and its configuration file, and starts the program.
guide=$root/docs/guides/test-a-fork.md
cache=$scratch/fork-cache
mkdir -p "$cache" "$scratch/fork/op-conductor/cmd"
echo 'module example.org/fork' >"$scratch/fork/go.mod"
echo 'package main; func main() { println("the fork runs") }' >"$scratch/fork/op-conductor/cmd/main.go"
printf '[gate]\naccept = ["shutdown"]\n' >"$scratch/fork/gate.toml"
cp "$root/docs/ci/github-fork.yml" "$scratch/fork.yml"
cat >"$scratch/fake-program" <<EOF
#!/bin/sh
[ "\$1" != --version ] || exec echo op-conductor-init 0.0.0
echo "\$*"
cat "\${OP_CONDUCTOR_INIT_CONFIG%%:*}"
./op-conductor/bin/op-conductor
EOF
chmod +x "$scratch/fake-program"
BUILT_PROGRAM=$scratch/fake-program run_github_job "$scratch/fork" "$scratch/fork.yml" upgrade || fail "the job of a fork failed"
for text in "gate --sample=true --upgrade v0.9.4.../op-conductor/bin/op-conductor --fail-on warning " 'accept = ["shutdown"]' "the fork runs"; do
    grep -qF "$text" "$log" || fail "the job of a fork did not print: $text"
done

# A fork of a recent version embeds a file, which a script generates from a submodule.
git init --quiet "$scratch/registry"
echo "a chain" >"$scratch/registry/config"
git -C "$scratch/registry" add config
git -C "$scratch/registry" -c user.name=test -c user.email=test@example.org commit --quiet --message test
git init --quiet "$scratch/fork"
GIT_ALLOW_PROTOCOL="file" git -C "$scratch/fork" submodule --quiet add "file://$scratch/registry" superchain-registry
git -C "$scratch/fork" submodule --quiet deinit --force superchain-registry
mkdir -p "$scratch/fork/op-core/superchain"
echo 'cp superchain-registry/config op-core/superchain/superchain-configs.zip' >"$scratch/fork/op-core/superchain/sync-superchain.sh"
printf 'package superchain\nimport _ "embed"\n//go:embed superchain-configs.zip\nvar Configs string\n' >"$scratch/fork/op-core/superchain/chain.go"
printf 'module example.org/fork\ngo 1.21\n' >"$scratch/fork/go.mod"
echo 'package main; import "example.org/fork/op-core/superchain"; func main() { println("the fork has", superchain.Configs) }' \
    >"$scratch/fork/op-conductor/cmd/main.go"
GIT_ALLOW_PROTOCOL="file" run_github_job "$scratch/fork" "$scratch/fork.yml" upgrade || fail "the job of a recent fork failed"
grep -qF "the fork has a chain" "$log" || fail "the job of a recent fork did not generate the file"
# The guide must have the commands that the workflow has just run.
commands="(go build -|git submodule |bash op-core)[^\`]*"
diff <(grep -oE "$commands" "$guide" | sort) <(grep -oE "$commands" "$root/docs/ci/github-fork.yml" | sort)
echo "workflow of a fork: fine"

# The workflow for a pull request renders both versions of the files. Without Docker, gate still names the upgrade that it would test.
cache=$scratch/upgrade-cache
mkdir -p "$cache" "$scratch/deployment/deploy/kubernetes"
printf '#!/bin/sh\ncat deploy/kubernetes/rendered.yaml\n' >"$scratch/stubs/kubectl"
chmod +x "$scratch/stubs/kubectl"
git init --quiet "$scratch/deployment"
for tag in old new; do
    sed "s#image: .*/op-conductor:.*#image: fork/op-conductor:$tag#" "$root/tests/vectors/settings/kustomize.yaml" \
        >"$scratch/deployment/deploy/kubernetes/rendered.yaml"
    git -C "$scratch/deployment" add --all
    git -C "$scratch/deployment" -c user.name=test -c user.email=test@example.org commit --quiet --message test
done
if DOCKER_HOST=unix://$scratch/absent.sock run_github_job "$scratch/deployment" "$root/docs/ci/github-image-change.yml" upgrade; then
    fail "the job of a pull request passed without Docker"
fi
grep -qF "from fork/op-conductor:old to fork/op-conductor:new" "$log" || fail "the job of a pull request did not test its upgrade"
echo "workflow of a pull request: fine"

mkdir ci
cp "$root/docs/ci/gitlab-ci.yml" ci
cat >.gitlab-ci.yml <<EOF
variables:
  STATE_DIR: state-of-the-project
  # Only the scheduled job can use this variable, which must not fail the other one.
  DEPLOYED: v0.9.4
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
        --variable "DOCKER_HOST=${DOCKER_HOST:-unix:///var/run/docker.sock}" --variable "DOCKER_TLS_VERIFY=${DOCKER_TLS_VERIFY:-}" \
        --variable "DOCKER_CERT_PATH=${DOCKER_CERT_PATH:-}" op-conductor-state >"$place/log" 2>&1
}
if play; then cat "$place/log"; echo "a job without a state passed" >&2; exit 1; fi
grep -q state-of-the-project "$place/log" || { cat "$place/log" >&2; exit 1; }
"$program/op-conductor-init" generate --nodes a:1000,b:1000,c:1000 --server-ids a,b,c --initial-leader b \
    --unsafe-head "$root/tests/vectors/payload/v3.ssz" --output-dir state-of-the-project >/dev/null
git add --all
play || { cat "$place/log" >&2; exit 1; }
grep "OK: .* accepts " "$place/log"
