# shellcheck shell=bash
# Runs named steps, continues after a step fails, and prints a summary. Sourced by tests/run.sh and the scripts in .ci.

# No step reads standard input, and it may be closed.
exec </dev/null

export CARGO_TERM_COLOR=never RUST_BACKTRACE=1
# Incremental compilation makes a first build slower.
export CARGO_INCREMENTAL=${CARGO_INCREMENTAL:-0}

SCRATCH=$(mktemp -d)
PASSED_COUNT=0
FAILED_COUNT=0
BACKGROUND_NAME=
BACKGROUND_PID=
# The Docker daemon, if need_docker (docker.sh) had to start one.
DOCKERD_PID=

stop_docker_daemon() {
    if [ -n "$DOCKERD_PID" ]; then
        kill "$DOCKERD_PID" 2>/dev/null || true
        wait "$DOCKERD_PID" 2>/dev/null || true
    fi
}

clean_up() {
    if [ -n "$BACKGROUND_PID" ]; then
        kill -- "-$BACKGROUND_PID" 2>/dev/null || true
    fi
    stop_docker_daemon
    rm -rf "$SCRATCH"
}
trap clean_up EXIT

# step NAME COMMAND...: runs a command or a function and records its result. A function stops at its first error.
step() {
    local name=$1 start=$SECONDS status
    shift
    echo "==> $name"
    # An `if` or `||` here would disable `set -e` inside the function.
    set +e
    (
        set -e
        "$@"
    ) | tee "$SCRATCH/step.log"
    status=${PIPESTATUS[0]}
    set -e
    record_result "$name" "$status" "$SCRATCH/step.log"
    echo "    $name: $((SECONDS - start)) s"
}

# start_background_step NAME PROGRAM...: starts a step in a session of its own. Only one can run at a time.
start_background_step() {
    BACKGROUND_NAME=$1
    shift
    echo "==> $BACKGROUND_NAME (started in the background)"
    setsid "$@" >"$SCRATCH/background.log" 2>&1 &
    BACKGROUND_PID=$!
}

# set_priority NICE: sets the CPU priority of a background step, as far as the system permits. Linux divides CPU time
# between sessions first, so the nice value of the process alone is not enough.
set_priority() {
    renice -n "$1" -p $$ >/dev/null 2>&1 || true
    { echo "$1" >/proc/self/autogroup; } 2>/dev/null || true
}

# Waits for the background step, prints its output and records its result.
finish_background_step() {
    local status=0
    echo "==> $BACKGROUND_NAME"
    wait "$BACKGROUND_PID" || status=$?
    BACKGROUND_PID=
    cat "$SCRATCH/background.log"
    record_result "$BACKGROUND_NAME" "$status" "$SCRATCH/background.log"
}

# count_tests LOG: prints the numbers of passed and failed tests in the output of a step. If the step is a script that
# prints a summary line of its own, that line has the totals.
count_tests() {
    awk '
        /^test result: / { passed += $4; failed += $6 }
        /^[a-z]+: [0-9]+ passed, [0-9]+ failed$/ { passed = $2; failed = $4 }
        END { print passed + 0, failed + 0 }
    ' "$1"
}

# record_result NAME STATUS LOG: adds a step to the totals, and keeps the details of a failure for the summary.
record_result() {
    local name=$1 status=$2 log=$3 passed failed
    read -r passed failed < <(count_tests "$log")
    if [ "$status" != 0 ]; then
        # A step that fails without a failed test, such as a build or a lint, counts as one failure.
        failed=$((failed > 0 ? failed : 1))
        describe_failure "$name" "$status" "$log" >>"$SCRATCH/failures"
    fi
    PASSED_COUNT=$((PASSED_COUNT + passed))
    FAILED_COUNT=$((FAILED_COUNT + failed))
}

# describe_failure NAME STATUS LOG: prints the failed step, the failed steps inside it, and the panics of its tests.
describe_failure() {
    local name=$1 status=$2 log=$3 kept_log
    echo "FAILED: $name (exit status $status)"
    kept_log=$(mktemp --tmpdir failed-step.XXXXXX)
    cp "$log" "$kept_log"
    echo "    output: $kept_log"
    sed -n 's/^FAILED: /    step: /p; s/^test \(.*\) \.\.\. FAILED.*/    test: \1/p' "$log"
    { grep -a -A2 '^thread .* panicked at' "$log" || true; } | cut -c1-400 | tail -60 | sed 's/^/    /'
}

list_failures() {
    if [ -e "$SCRATCH/failures" ]; then
        echo
        cat "$SCRATCH/failures"
    fi
}

# Ends a script that runs no Rust tests. Fails if a step failed.
finish_checks() {
    list_failures
    [ "$FAILED_COUNT" = 0 ]
}

# finish_tests LABEL: ends a script with its summary line. Fails if a step failed.
finish_tests() {
    list_failures
    echo "Finished in $((SECONDS / 60)) min $((SECONDS % 60)) s."
    echo "$1: $PASSED_COUNT passed, $FAILED_COUNT failed"
    [ "$FAILED_COUNT" = 0 ]
}
