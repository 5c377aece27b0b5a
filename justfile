# List the recipes.
default:
    @{{just_executable()}} --list

# Build the release binary.
build:
    cargo build --release --features gate

# Run the tests of `cargo test` and the round trip with real Raft and op-conductor (tests/README.md).
test:
    ./tests/run.sh

# Run the remaining, slower tests (as root).
test-extended:
    ./tests/run.sh --extended

# Run the units in deploy/systemd under real systemd (as root; see tests/systemd/README.md).
test-systemd:
    tests/systemd/run.sh

# Run the Docker Compose guide with real Compose, op-conductor and op-node (see tests/compose/README.md).
test-compose:
    tests/compose/run.sh

# Test the packages that `just dist` has built (as root; see tests/package/README.md).
test-package DIST="dist":
    tests/package/run.sh {{quote(DIST)}}

# Install the program from git and from the crate, and run the README's quick start. Accepts flags of `cargo install`.
test-install *FLAGS:
    tests/package/install.sh {{FLAGS}}

# Run the merge check, as CI does (as root).
ci:
    .ci/run

# Run the suites that CI leaves out, or only some, as in `just pre-release compose profiles` (as root).
pre-release *SUITES:
    tests/pre-release.sh {{SUITES}}

# Run deploy/kubernetes on real Kubernetes, or only some scenarios (as root; see tests/kubernetes/README.md).
test-kubernetes *SCENARIOS:
    cargo build --locked --features gate
    oracle/build.sh op-conductor:v0.9.4 op-node op-geth
    PROGRAM="${PROGRAM:-${CARGO_TARGET_DIR:-target}/debug/op-conductor-init}" tests/kubernetes/run.py {{SCENARIOS}}

# Build the tool, generate the state of an example cluster, and verify it.
test-run:
    #!/usr/bin/env bash
    set -euo pipefail
    cargo build --release
    state="$(mktemp -d)"
    trap 'rm -rf "$state"' EXIT
    run="${CARGO_TARGET_DIR:-target}/release/op-conductor-init"
    "$run" generate --nodes sequencer-1:50050,sequencer-2:50050,sequencer-3:50050 \
        --server-ids sequencer-1,sequencer-2,sequencer-3 --initial-leader sequencer-1 --output-dir "$state"
    "$run" verify --state-dir "$state"

# Check the formatting and run clippy on all targets.
lint:
    cargo fmt --check
    cargo clippy --all-targets --all-features -- -D warnings

# Update the snapshots from the current output. Review `git diff` afterwards.
bless *ARGS:
    INSTA_UPDATE=always INSTA_FORCE_PASS=1 cargo test --test it {{ARGS}}
    git diff --stat -- 'tests/*/snapshots'

# Review changed snapshots one by one (needs cargo-insta).
review *ARGS:
    cargo insta test --review --test it {{ARGS}}

# Format the code.
fmt:
    cargo fmt

# Run the benchmarks in about a minute, or only some, as in `just bench log/encode`.
bench *ARGS:
    cargo bench -- {{ARGS}}

# Benchmark the same operations in Rust and Go. Accepts options, as in `just bench-go --rounds 15`.
bench-go *ARGS:
    test -x oracle/bin/oracle-raft-1.7.3 || oracle/build.sh 1.7.3
    cargo run --release --example bench-go -- {{ARGS}}

# Rewrite benches/RESULTS.md and benches/PROCESSES.md with new measurements (about 45 minutes on an idle host).
bench-compare:
    oracle/build.sh 1.7.3 blocks
    cargo build --release --bins --examples
    target/release/examples/bench-go --entries 100000 --rounds 5 --results benches/RESULTS.md
    target/release/examples/bench-processes --results benches/PROCESSES.md

# Compare the speed of commands with another revision, as in `just bench-diff main` or `just bench-diff main verify`.
bench-diff REV *ARGS:
    #!/usr/bin/env bash
    set -euo pipefail
    place="$(mktemp -d)"
    trap 'git worktree remove --force "$place"' EXIT
    git worktree add --detach "$place" {{REV}}
    CARGO_TARGET_DIR=target/other cargo build --release --manifest-path "$place/Cargo.toml"
    oracle/build.sh blocks
    cargo build --release --bins --example bench-processes
    target/release/examples/bench-processes --beside target/other/release/op-conductor-init {{ARGS}}

# Build all versions of the Go oracle, or only one, as in `just oracle 1.7.3`.
oracle *ARGS:
    oracle/build.sh {{ARGS}}

# Run one fuzz target, as in `just fuzz bolt_check 60` (needs nightly Rust and cargo-fuzz).
fuzz TARGET SECONDS:
    #!/usr/bin/env bash
    set -euo pipefail
    # Use a memory file system if there is one, because the targets write many small files.
    if [ -d /dev/shm ]; then export TMPDIR=/dev/shm; fi
    cargo +nightly fuzz run --fuzz-dir fuzz/.package --sanitizer none --codegen-units 16 {{TARGET}} fuzz/corpus/{{TARGET}} -- -max_total_time={{SECONDS}} -max_len=65536 -timeout=10 -rss_limit_mb=512

# Run mutation tests, as in `just mutants src/bolt` (needs cargo-mutants, and about a minute per mutation).
mutants PATH *ARGS:
    cargo mutants --file '{{PATH}}' --file '{{PATH}}/**' {{ARGS}}

# Run each fuzz target in turn for SECONDS seconds.
fuzz-all SECONDS:
    cargo +nightly fuzz build --fuzz-dir fuzz/.package --sanitizer none --codegen-units 16
    for target in $(cargo +nightly fuzz list --fuzz-dir fuzz/.package); do {{just_executable()}} fuzz "$target" {{SECONDS}} || exit; done

# Check the generated state in a model of Raft, with wide bounds (see tests/model/README.md).
model *ARGS:
    MODEL=long cargo test -p raft-model -- --nocapture --test-threads 1 {{ARGS}}

# Compare `verify` with the Go code on N corrupt directories (20,000 take about five minutes).
differential N:
    test -x oracle/bin/oracle-raft-1.8.0 || oracle/build.sh 1.8.0
    DIFFERENTIAL_COUNT={{N}} cargo test --features gate --test oracle differential -- --nocapture

# Compare the forecast of `verify` with N real clusters that have disk faults (5,000 take about 15 minutes).
cluster-differential N:
    oracle/build.sh 1.7.3 1.8.0
    CLUSTER_HISTORIES={{N}} cargo test --features gate --test oracle cluster_histories -- --nocapture

# Run N seeds of the simulation of stored state, and count the faults and verdicts (tests/stored_state/README.md).
state-simulation N="2000" SEED="0":
    STATE_COUNT={{N}} STATE_SEED={{SEED}} cargo test --test it -- state_simulation::rules_hold_for_many_seeds --ignored --nocapture

# Run the same simulation on N histories of real Raft.
state-simulation-real N="100" SEED="0":
    test -x oracle/bin/oracle-raft-1.7.3 || oracle/build.sh 1.7.3
    STATE_COUNT={{N}} STATE_SEED={{SEED}} cargo test --features gate --test oracle -- state_simulation:: --nocapture

# Test `salvage` on N corrupt logs and N corrupt stable stores (1,000 take about a minute).
salvage-attack N="1000":
    SALVAGE_COUNT={{N}} cargo test --test it -- salvage:: --nocapture

# Run `status`, `handover` or `replay` on N simulated clusters with random faults (see tests/it/cluster_simulation/README.md).
cluster-simulation N="200" FIRST_SEED="0":
    CLUSTER_COUNT={{N}} CLUSTER_SEED={{FIRST_SEED}} CLUSTER_WORLDS="${CLUSTER_WORLDS:-50}" \
        cargo test --test it cluster_simulation::consecutive_seeds -- --ignored --nocapture

# Run N newly drawn seeds of each family of the cluster simulation.
cluster-simulation-new N="100":
    tests/cluster-seeds.sh new {{N}}

# Test reads, backups and restores on a busy cluster for HOURS hours.
soak HOURS:
    SOAK_MINUTES="$(({{HOURS}} * 60))" SOAK_SEED="${SOAK_SEED:-$(date +%s)}" \
        cargo test --features gate --test oracle active_cluster_soak -- --nocapture

# Test a recovery with op-conductor built from v1.19.6 of the Optimism module (the build takes several minutes).
recover-newest:
    cargo test --features gate --test oracle v1_19_6 -- --ignored --nocapture

# Run `gate` on every broken release of oracle/broken (about an hour). DEFECTS selects some, separated by commas.
gate-defects DEFECTS="":
    DEFECTS={{DEFECTS}} cargo test --features gate --test oracle gate_defects::every_defect -- --ignored --nocapture

# Render gate's HTML report with headless Chromium into target/pages. Arguments are passed to `gate`.
pages *ARGS:
    ./tests/pages.sh {{ARGS}}

# Regenerate the README's screenshot of a failed `gate` from a real run (needs Go, Docker and Chromium).
screenshot:
    docs/images/gate-report.sh

# The only breaking changes between these releases are flags that upstream has removed, which need no --accept.
# The first run also builds each release, which takes about two minutes.
# Test every buildable op-conductor release, and the upgrades and rollbacks between them (about 15 minutes).
releases:
    cargo run --features gate -- gate --target v0.1.0,v1.12.2,v0.7.3,v0.9.3,v0.9.4,v1.19.6 \
        --upgrade v0.1.0..v1.12.2,v1.12.2..v0.7.3,v0.7.3..v0.9.3,v0.9.3..v0.9.4,v0.9.4..v1.19.6,v0.1.0..v1.19.6 \
        --html target/releases.html

# Run `gate` on each kind of corruption in tests/common/bolt_corruption, and start the states in which `verify` finds no error.
damage-verdicts:
    ALL_DAMAGE=1 cargo test --features gate --test oracle gate_verdicts::corruption -- --nocapture

# Test the GitHub action and the CI templates in docs/ci by simulating their runners.
templates *ARGS:
    cargo build --features gate
    ./tests/templates.sh {{ARGS}}

# Kill the commands that write state, and inject I/O errors, at every possible point (as root; see tests/attack/README.md).
attack ROUNDS="200":
    #!/usr/bin/env bash
    set -euo pipefail
    cargo build --release
    export PROGRAM="${CARGO_TARGET_DIR:-target}/release/op-conductor-init"
    # The scripts try only the first calls of each kind, which a scan of the host's processes and services would use up.
    export __OP_CONDUCTOR_INIT_TEST_HIDE_CONDUCTORS=1
    run() { unshare --pid --fork --mount-proc --kill-child python3 "$@"; }
    run tests/attack/kill.py {{ROUNDS}}
    for attack in twice mounts guard share full_disk fault; do run "tests/attack/$attack.py"; done

# Record the files and the behavior of a release for the compatibility tests, as in `just release-fixture 0.3.0`.
release-fixture VERSION:
    #!/usr/bin/env bash
    set -euo pipefail
    cargo build --features gate
    program="$(realpath "${CARGO_TARGET_DIR:-target}/debug/op-conductor-init")"
    rm -rf tests/vectors/released-schemas
    cp -R docs/schema tests/vectors/released-schemas
    cd tests/vectors/releases
    test -e {{VERSION}}.commands || cp "$(ls -v [0-9]*.commands | tail -1)" {{VERSION}}.commands
    ../../released/make.py "$program" {{VERSION}}

# Build the release archives, .deb packages, bill of materials and checksums in dist/ (see CONTRIBUTING.md).
dist *TARGETS:
    release/dist.sh {{TARGETS}}

# Check the licenses, security advisories and sources of the dependencies (needs cargo-deny).
deny:
    cargo deny check
