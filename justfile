# Shows the recipes.
default:
    @{{just_executable()}} --list

# Build the program for use.
build:
    cargo build --release

# Run the tests of `cargo test` and the round trip with real Raft and op-conductor (tests/README.md).
test:
    ./tests/run.sh

# Run the remaining, slower tests (as root).
test-extended:
    ./tests/run.sh --extended

# Run all checks and all tests, as CI does (as root).
ci:
    .ci/run

# Build, then generate the state of an example cluster and verify it.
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

# Check the format, and let clippy look at everything.
lint:
    cargo fmt --check
    cargo clippy --all-targets --features gate -- -D warnings

# Take what the program prints now as the snapshots; then read `git diff tests/it/snapshots` like code.
bless *ARGS:
    INSTA_UPDATE=always INSTA_FORCE_PASS=1 cargo test --test it {{ARGS}}
    git diff --stat -- 'tests/*/snapshots'

# Look at what has changed in the snapshots one by one, and accept or reject it (needs cargo-insta).
review *ARGS:
    cargo insta test --review --test it {{ARGS}}

# Format the code.
fmt:
    cargo fmt

# Run the benches (about a minute); a filter as in `just bench entry/encode`.
bench *ARGS:
    cargo bench -- {{ARGS}}

# Compare with Go, on the same work in the same run; options as in `just bench-go --rounds 15`.
bench-go *ARGS:
    test -x oracle/bin/oracle-raft-1.7.3 || oracle/build.sh 1.7.3
    cargo run --release --example bench-go -- {{ARGS}}

# Compare long logs with Go, and whole commands with the machine's limits, and write both tables (on an idle machine only).
bench-compare:
    oracle/build.sh 1.7.3 blocks
    cargo build --release --bins --examples
    target/release/examples/bench-go --entries 100000 --rounds 5 --results benches/RESULTS.md
    target/release/examples/bench-processes --results benches/PROCESSES.md

# Compare whole commands with those of another revision, as in `just bench-diff main`; options as in `just bench-diff main verify`.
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

# Build the Go oracle (all versions, or as in `just oracle 1.7.3`).
oracle *ARGS:
    oracle/build.sh {{ARGS}}

# Fuzz a target for so many seconds, as in `just fuzz bolt_check 60` (needs nightly Rust and cargo-fuzz).
fuzz TARGET SECONDS:
    #!/usr/bin/env bash
    set -euo pipefail
    # In memory, where there is such a place: targets write many small files.
    if [ -d /dev/shm ]; then export TMPDIR=/dev/shm; fi
    cargo +nightly fuzz run --fuzz-dir fuzz/.package --sanitizer none --codegen-units 16 {{TARGET}} fuzz/corpus/{{TARGET}} -- -max_total_time={{SECONDS}} -max_len=65536 -timeout=10 -rss_limit_mb=512

# Change the code in one place at a time, and see that a test notices, as in `just mutants src/bolt` (needs cargo-mutants;
# a minute a change).
mutants PATH *ARGS:
    cargo mutants --file '{{PATH}}' --file '{{PATH}}/**' {{ARGS}}

# Fuzz all targets, one after the other, for so many seconds each.
fuzz-all SECONDS:
    cargo +nightly fuzz build --fuzz-dir fuzz/.package --sanitizer none --codegen-units 16
    for target in $(cargo +nightly fuzz list --fuzz-dir fuzz/.package); do {{just_executable()}} fuzz "$target" {{SECONDS}} || exit; done

# Check the plans in a model of raft within wide bounds (tests/model/README.md has the table).
model *ARGS:
    MODEL=long cargo test -p raft-model -- --nocapture --test-threads 1 {{ARGS}}

# Let Go and verify judge N changed directories, and print the table (20,000 take about five minutes).
differential N:
    test -x oracle/bin/oracle-raft-1.8.0 || oracle/build.sh 1.8.0
    DIFFERENTIAL_COUNT={{N}} cargo test --features gate --test oracle differential -- --nocapture

# Let N real clusters live, damage their disks, let verify look and boot what is left (5,000 take a quarter of an hour).
cluster-differential N:
    oracle/build.sh 1.7.3 1.8.0
    CLUSTER_HISTORIES={{N}} cargo test --features gate --test oracle cluster_histories -- --nocapture

# Damage N logs and N databases of votes in every way, and hold what salvage makes of them against their histories (a minute each 1,000).
salvage-attack N="1000":
    SALVAGE_COUNT={{N}} cargo test --test it -- salvage:: --nocapture

# Run N random sequences of backup, corruption, prune, restore, compact, undo and recover against a model.
random-operations N="200":
    OPERATIONS_COUNT={{N}} cargo test --test it -- random_operations:: --nocapture

# Let real op-conductors work for HOURS while all that the command does with their state is tried and compared (docs/TESTING.md).
soak HOURS:
    SOAK_MINUTES="$(({{HOURS}} * 60))" SOAK_SEED="${SOAK_SEED:-$(date +%s)}" \
        cargo test --features gate --test oracle at_work -- --nocapture

# Recover a cluster of the newest op-conductor, which has no release of its own yet (its build takes some minutes).
recover-newest:
    cargo test --features gate --test oracle v1_19_6 -- --ignored --nocapture

# Render the gate's page in headless Chromium, to look at in target/pages; arguments are gate's.
pages *ARGS:
    ./tests/pages.sh {{ARGS}}

# Boot the sample cluster on every release that builds, and roll it from each to the next and back (a quarter of an hour;
# the first time, builds take two minutes each besides). docs/TESTING.md has the result.
releases:
    cargo run --features gate -- gate --target v0.1.0,v1.12.2,v0.7.3,v0.9.3,v0.9.4,v1.19.6 \
        --upgrade v0.1.0..v1.12.2,v1.12.2..v0.7.3,v0.7.3..v0.9.3,v0.9.3..v0.9.4,v0.9.4..v1.19.6,v0.1.0..v1.19.6 \
        --html target/releases.html

# Let the gate judge a state with each damage of tests/common/damage, and boot those in which `verify` finds no error.
damage-verdicts:
    ALL_DAMAGE=1 cargo test --features gate --test oracle verdicts::damage -- --nocapture

# Play the action, the workflows and the template for GitLab (docs/ci) as their runners would.
templates *ARGS:
    cargo build --features gate
    ./tests/templates.sh {{ARGS}}

# Kill the verbs that write, and let their calls fail, at each place they can (as root; tests/attack/README.md).
attack ROUNDS="200":
    #!/usr/bin/env bash
    set -euo pipefail
    cargo build
    export PROGRAM="$PWD/${CARGO_TARGET_DIR:-target}/debug/op-conductor-init"
    python3 tests/attack/kill.py {{ROUNDS}}
    for attack in twice mounts guard share full_disk fault; do python3 "tests/attack/$attack.py"; done

# Keep what a new release stores and does for `cargo test`, as in `just release-fixture 0.3.0` (CONTRIBUTING.md, "Releases").
release-fixture VERSION:
    #!/usr/bin/env bash
    set -euo pipefail
    cargo build --features gate
    cd tests/released
    test -e {{VERSION}}.commands || cp "$(ls -v [0-9]*.commands | tail -1)" {{VERSION}}.commands
    ./make.py "../../${CARGO_TARGET_DIR:-target}/debug/op-conductor-init" {{VERSION}}

# Check that the library is compatible with the last release, or with another revision (needs cargo-semver-checks).
semver BASELINE="":
    #!/usr/bin/env bash
    set -euo pipefail
    baseline={{quote(BASELINE)}}
    if [ -z "$baseline" ]; then
        # The last release is the commit that added the newest version heading to the changelog.
        heading="$(grep -m 1 -oE '^## [0-9]+\.[0-9]+\.[0-9]+ ' CHANGELOG.md)"
        baseline="$(git log --format=%H -S "$heading" -- CHANGELOG.md | tail -n 1)"
    fi
    # A shared build directory lets both revisions use one build of the dependencies.
    export CARGO_BUILD_BUILD_DIR="${CARGO_BUILD_BUILD_DIR:-$PWD/target/semver-build}"
    # Without --release-type, the step from 0.4 to 0.5 counts as a major release, which may break anything.
    cargo semver-checks --package op-conductor-init --baseline-rev "$baseline" --release-type minor --all-features

# Make the packages of a release in dist/: archives, .deb, bill of materials, checksums (CONTRIBUTING.md has the steps).
dist *TARGETS:
    deploy/dist.sh {{TARGETS}}

# Check licences, known faults and sources of the dependencies (needs cargo-deny).
deny:
    cargo deny check
