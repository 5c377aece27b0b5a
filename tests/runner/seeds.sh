# shellcheck shell=bash
# Reports the seeds that the cluster simulation could not check because the host was too slow.

# The simulation appends a line "RESULT TEST SEED" for each seed. RESULT is checked, relaxed, repeated or skipped.
export SIMULATION_REPORT=${SIMULATION_REPORT:-$SCRATCH/seeds}
touch "$SIMULATION_REPORT"

MAX_SKIPPED_PERCENT=5

# count_seeds [RESULT]
count_seeds() {
    grep -c "^${1:-}" "$SIMULATION_REPORT" || true
}

report_seeds() {
    echo "Cluster simulation: $(count_seeds) seeds, $(count_seeds relaxed) with the relaxed rule for a slow host," \
        "$(count_seeds repeated) repeated alone, $(count_seeds skipped) skipped."
    awk '$1 == "skipped" { print "SKIPPED: seed " $3 " of " $2 ", because the host was too slow" }' "$SIMULATION_REPORT"
}

check_enough_seeds() {
    local total skipped
    total=$(count_seeds)
    skipped=$(count_seeds skipped)
    if ((total == 0 || skipped * 100 > total * MAX_SKIPPED_PERCENT)); then
        echo "error: the cluster simulation checked only $((total - skipped)) of $total seeds" >&2
        echo "hint: at most $MAX_SKIPPED_PERCENT % may be skipped; run again on a host that is less busy" >&2
        return 1
    fi
}
