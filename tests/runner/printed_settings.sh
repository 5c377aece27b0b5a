# shellcheck shell=bash
# Helpers for the tests of the list that deploy/print-settings.sh prints. Set PROGRAM to an op-conductor-init with gate.

# print_settings_command REPOSITORY PROGRAM: prints the command of the guide that begins with a program and writes settings.list.
print_settings_command() {
    code_blocks "$1/docs/guides/upgrade-testing.md" "Settings of a running op-conductor" sh | grep "^$2 "
}

# applied_settings FILE: prints the settings of a file that gate applies. Fails unless the default release passes with them.
applied_settings() {
    local report
    if ! report=$("$PROGRAM" gate --sample --target v0.9.4 --checks none --fail-on warning --json --conductor-settings "$1"); then
        echo "$report" >&2
        return 1
    fi
    jq -er '.targets[0].applied_settings | sort | join(" ")' <<<"$report"
}

# expect_same_settings FILE LIST: checks that gate applies the same settings from a deployment's file and from the printed list.
expect_same_settings() {
    local from_file from_list
    from_file=$(applied_settings "$1")
    from_list=$(applied_settings "$2")
    echo "$from_list"
    expect_contains --healthcheck.unsafe-interval= "$from_list"
    expect_equal "$from_file" "$from_list"
}
