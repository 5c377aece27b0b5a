# shellcheck shell=bash
# Assigns the tests to the tiers of tests/README.md, and runs each part of a tier.
#
# No test can fall between the tiers, because each test binary is split into one selection and its complement:
#
#   unit tests, tests/it, tests/model   not ignored: tier 1           ignored: tier 3
#   tests/round_trip.rs                 not ignored: tier 2           ignored: tier 3
#   tests/oracle                        in ROUND_TRIP_TESTS: tier 2   all others: tier 3
#
# The only exceptions are MANUAL_TESTS and PROFILE_TESTS. Everything is built with the features `gate` and
# `round-trip`, so that it is compiled only once.
#
# Tier 3 is split in the same way, into the tests of deferred.sh and those of the merge check. TIER_3_PART is `all`,
# `merge-check` or `deferred`.

source tests/runner/deferred.sh

# The tests of tests/oracle that belong to tier 2, as prefixes of their names.
ROUND_TRIP_TESTS=(
    # The files are equal to those that Go writes.
    generated_files::
    bolt_transactions::
    store_writer_detection::
    # Real hashicorp/raft elects the initial leader.
    raft_election::
    # Unmodified op-conductor sequences. The other tests of this module also build older releases.
    conductor_sequencing::v0_9_4_
    conductor_sequencing::execution_client_one_block_behind_
    conductor_sequencing::five_servers_
    conductor_sequencing::used_state_
)

# The tests of tests/oracle that run a real chain and depend on its timing. They mostly wait for blocks, so tier 3 runs
# them one at a time at a high priority, beside its other tests.
REAL_CHAIN_TESTS=(
    cluster_status::
    failover_rehearsal::
    gate_verdicts::slow_start_
    gate_verdicts::verdict_
    handover::
    membership_changes::
    migration_guide::
    unsafe_head_mismatch::
)

# The prefix of the tests that run the scenarios on each profile of the real stack.
PROFILE_TESTS=cluster_status::profiles::on_request::

# The tests of tests/it that tier 3 repeats with more random cases. The merge check does not repeat them.
LONG_RANDOM_TESTS=(
    bad_input::hostile_input::corrupt_files_
    bad_input::hostile_input::corrupt_entries_
    salvage::random_corruption::entries_of_a_corrupt_log_
    salvage::random_corruption::vote_of_a_corrupt_stable_store_
)

# The ignored tests that no tier runs. tests/README.md gives the reason and the command for each.
MANUAL_TESTS=(
    bad_input::fuzz_corpus::long_log
    gate::settings::parse::tests::compose_config::random_files_are_read_as_compose_reads_them
    gate_environment::commands::verdict_agrees_with_compose_for_every_command_and_image
    gate_defects::every_defect_fails_its_check
    recover::conductor::v1_19_6_sequences_after_a_recovery
)

# Each run appends a line "SECONDS s NAME" for each test that it has finished.
TEST_TIMES=${CARGO_TARGET_DIR:-target}/test-times.txt

cargo_test() {
    cargo test --features gate,round-trip "$@"
}

# run_tests CARGO_ARGUMENT... -- HARNESS_ARGUMENT...: runs tests to the end, and then lists the slowest ones.
run_tests() {
    local status=0
    # The harness reports times only on nightly Rust. Setting RUSTC_BOOTSTRAP in the runner avoids a rebuild.
    cargo_test --no-fail-fast \
        --config "target.'cfg(unix)'.runner = 'tests/runner/exec.sh --unstable'" \
        "$@" -Z unstable-options --report-time | tee "$SCRATCH/tests.log" || status=$?
    echo "    The slowest tests:"
    sed -n 's/^test \(.*\) \.\.\. [a-zA-Z]* <\(.*\)s>$/\2 s \1/p' "$SCRATCH/tests.log" |
        tee -a "$TEST_TIMES" | sort -rn | sed -n '1,10s/^/    /p'
    return "$status"
}

# select_tests TARGET PREFIX...: sets SELECTED_TESTS to the full names of the tests that start with one of the prefixes.
# A prefix without a test is an error, so that a renamed test cannot leave its list unnoticed.
select_tests() {
    local target=$1 all_tests prefix matches
    shift
    all_tests=$(cargo_test --quiet --test "$target" -- --list --format terse | sed -n 's/: test$//p')
    SELECTED_TESTS=()
    for prefix in "$@"; do
        mapfile -t matches < <(grep "^$prefix" <<<"$all_tests")
        if [ "${#matches[@]}" = 0 ]; then
            echo "error: tests/runner/tiers.sh lists $prefix, but tests/$target has no such test" >&2
            return 1
        fi
        SELECTED_TESTS+=("${matches[@]}")
    done
}

# skip_other_part TARGET DEFERRED_PREFIX...: sets PART_ARGUMENTS to the arguments that skip the tests outside TIER_3_PART.
skip_other_part() {
    local skipped=() deferred
    select_tests "$@"
    case $TIER_3_PART in
    merge-check) skipped=("${SELECTED_TESTS[@]}") ;;
    deferred)
        deferred=$(printf '%s\n' "${SELECTED_TESTS[@]}")
        select_tests "$1" ""
        mapfile -t skipped < <(printf '%s\n' "${SELECTED_TESTS[@]}" | grep -vxF "$deferred")
        ;;
    esac
    PART_ARGUMENTS=("${skipped[@]/#/--skip=}")
}

# Prints the Cargo arguments that select the targets of tier 1: all but round_trip and oracle. It finds test binaries
# the way Cargo does, so a new one needs no entry here.
tier_1_targets() {
    local path name
    printf '%s\n' --lib --bins --test=model
    for path in tests/*.rs tests/*/main.rs; do
        name=$(basename "${path%/main.rs}" .rs)
        if [ "$name" != round_trip ] && [ "$name" != oracle ]; then
            echo "--test=$name"
        fi
    done
}

build_tests() {
    cargo_test --quiet --lib --bins --tests --no-run
}

run_tier_1_tests() {
    local targets
    mapfile -t targets < <(tier_1_targets)
    run_tests "${targets[@]}" --
}

run_round_trip_oracle_tests() {
    select_tests oracle "${ROUND_TRIP_TESTS[@]}"
    run_tests --test oracle -- --include-ignored --exact "${SELECTED_TESTS[@]}"
}

run_real_chain_tests() {
    skip_other_part oracle "${DEFERRED_ORACLE_TESTS[@]}"
    select_tests oracle "$PROFILE_TESTS"
    local skipped=("${SELECTED_TESTS[@]}")
    select_tests oracle "${REAL_CHAIN_TESTS[@]}"
    run_tests --test oracle -- --include-ignored --exact "${SELECTED_TESTS[@]}" "${skipped[@]/#/--skip=}" \
        "${PART_ARGUMENTS[@]}" --test-threads 1
}

run_remaining_oracle_tests() {
    skip_other_part oracle "${DEFERRED_ORACLE_TESTS[@]}"
    select_tests oracle "${ROUND_TRIP_TESTS[@]}" "${REAL_CHAIN_TESTS[@]}"
    local skipped=("${SELECTED_TESTS[@]}" "${MANUAL_TESTS[@]}")
    # These tests often wait for containers or blocks, so one more than there are cores can run at a time.
    run_tests --test oracle -- --include-ignored --exact "${skipped[@]/#/--skip=}" "${PART_ARGUMENTS[@]}" \
        --test-threads "${RUST_TEST_THREADS:-$(($(nproc) + 1))}"
}

run_ignored_tests() {
    local targets=(--test=it)
    if [ "$TIER_3_PART" != deferred ]; then
        mapfile -t targets < <(tier_1_targets)
        targets+=(--test=round_trip)
    fi
    skip_other_part it "${DEFERRED_IT_TESTS[@]}"
    run_tests "${targets[@]}" -- --ignored --exact "${MANUAL_TESTS[@]/#/--skip=}" "${PART_ARGUMENTS[@]}" \
        --test-threads "${RUST_TEST_THREADS:-$(($(nproc) + 1))}"
}

run_long_random_tests() {
    select_tests it "${LONG_RANDOM_TESTS[@]}"
    run_tests --test it -- --exact "${SELECTED_TESTS[@]}"
}
