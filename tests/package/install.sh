#!/usr/bin/env bash
# Installs the last commit with Cargo, from git and from the packaged crate, and runs the README's quick start with each
# installed program. See README.md.
# Usage: tests/package/install.sh [FLAG OF CARGO INSTALL...]
set -euo pipefail
cd "$(dirname "$0")/../.."

source tests/runner/steps.sh
source tests/runner/assertions.sh
source tests/runner/prerequisites.sh

INSTALL_FLAGS=(--locked "$@")
CLONE=$SCRATCH/clone
# Both installations use one build of the dependencies.
export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}/install-test

# install_program ROOT SOURCE_FLAG...: compiles and installs the program. Cargo does not notice changes in a git checkout or
# in an unpacked crate, so any earlier build of the program is removed first.
install_program() {
    local profile
    for profile in dev release; do
        cargo clean --quiet --manifest-path "$CLONE/Cargo.toml" --package op-conductor-init --profile "$profile"
    done
    cargo install "${INSTALL_FLAGS[@]}" --root "$@"
}

# run_quick_start SOURCE_DIR INSTALL_ROOT: runs the quick start of the README in SOURCE_DIR with the installed program in
# place of `cargo run`, and compares the output with the README.
run_quick_start() {
    local commands
    cd "$1"
    # The section ends with the command that runs all tests.
    commands=$(code_blocks README.md "Quick start" sh | sed 's/^cargo run -- /op-conductor-init /; /tests\/run.sh/d')
    code_blocks README.md "Quick start" text >"$2/expected"
    PATH=$2/bin "$BASH" -ec "$commands" >"$2/actual"
    diff -u "$2/expected" "$2/actual"
}

install_from_git_runs_the_quick_start() {
    install_program "$SCRATCH/from-git" --git "file://$CLONE"
    run_quick_start "$CLONE" "$SCRATCH/from-git"
}

install_from_the_crate_runs_the_quick_start() {
    # The installation takes the place of the build with which `cargo package` verifies a crate.
    cargo package --locked --no-verify --manifest-path "$CLONE/Cargo.toml" --package op-conductor-init --target-dir "$SCRATCH/packaging"
    mkdir "$SCRATCH/crate"
    tar -xzf "$SCRATCH"/packaging/package/op-conductor-init-*.crate -C "$SCRATCH/crate" --strip-components=1
    install_program "$SCRATCH/from-crate" --path "$SCRATCH/crate"
    run_quick_start "$SCRATCH/crate" "$SCRATCH/from-crate"
}

need_rust
need git
git clone --quiet . "$CLONE"
# Cargo installs the default branch, and a checkout of a tag has none.
git -C "$CLONE" checkout --quiet -B install-test

test_step install_from_git_runs_the_quick_start
test_step install_from_the_crate_runs_the_quick_start
finish_tests install
