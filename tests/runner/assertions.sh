# shellcheck shell=bash
# Helpers for tests that are written as shell functions. Source steps.sh first.

WAIT_TIMEOUT_SECONDS=120

# test_step FUNCTION: runs a function as a step that counts as one test.
test_step() {
    local failed_before=$FAILED_COUNT
    step "$1" "$1"
    if [ "$FAILED_COUNT" = "$failed_before" ]; then
        PASSED_COUNT=$((PASSED_COUNT + 1))
    fi
}

# expect_equal EXPECTED ACTUAL
expect_equal() {
    if [ "$1" != "$2" ]; then
        echo "error: expected '$1', found '$2'" >&2
        return 1
    fi
}

# expect_contains EXPECTED TEXT
expect_contains() {
    if [[ $2 != *"$1"* ]]; then
        printf "error: expected '%s' in:\n%s\n" "$1" "$2" >&2
        return 1
    fi
}

# expect_status STATUS COMMAND...
expect_status() {
    local status=0
    "${@:2}" || status=$?
    if [ "$status" != "$1" ]; then
        echo "error: expected exit status $1, found $status: ${*:2}" >&2
        return 1
    fi
}

# wait_until COMMAND...: repeats a command until it succeeds. After the timeout, it prints the last output and fails.
wait_until() {
    local deadline=$((SECONDS + WAIT_TIMEOUT_SECONDS)) output
    until output=$("$@" 2>&1); do
        if [ "$SECONDS" -ge "$deadline" ]; then
            printf 'error: timed out waiting for: %s\n%s\n' "$*" "$output" >&2
            return 1
        fi
        sleep 1
    done
}

# code_blocks FILE HEADING LANGUAGE: prints the code blocks of one language in a section of a Markdown file. Fails if
# there are none.
code_blocks() {
    awk -v heading="## $2" -v fence="\`\`\`$3" '
        /^```/ { is_selected = ($0 == fence); next }
        /^## / && !is_selected { is_in_section = ($0 == heading) }
        is_in_section && is_selected { print; line_count++ }
        END {
            if (!line_count) {
                print "error: " FILENAME " has no " fence " block below: " heading > "/dev/stderr"
                exit 1
            }
        }
    ' "$1"
}
