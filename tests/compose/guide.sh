# shellcheck shell=bash
# Extracts the command blocks from the guides, and runs them unchanged. Source steps.sh first.

BLOCKS_DIR=$SCRATCH/blocks
BLOCK_TIMEOUT_SECONDS=600

# extract_guide_blocks FILE [HEADING]: writes each `sh` block to the file BLOCKS_DIR/HEADING.NUMBER.sh. The numbers start at 1 in each section.
# With a heading, the other sections are left out.
extract_guide_blocks() {
    mkdir -p "$BLOCKS_DIR"
    awk -v dir="$BLOCKS_DIR" -v only="${2:-}" '
        /^ *```/ { file = ($1 == "```sh" && (only == "" || only == heading)) ? dir "/" heading "." (++number) ".sh" : ""; next }
        file { print > file; next }
        /^## / { heading = substr($0, 4); number = 0 }
    ' "$1"
}

# guide_block HEADING NUMBER: prints a block, and records that it was used.
guide_block() {
    cat "$BLOCKS_DIR/$1.$2.sh" && touch "$BLOCKS_DIR/$1.$2.sh.used"
}

# follow_guide HEADING NUMBER: runs a block, and stops at the first command that fails.
follow_guide() {
    local commands
    commands=$(guide_block "$1" "$2") || return 2
    timeout "$BLOCK_TIMEOUT_SECONDS" bash -e -o pipefail -c "$commands"
}

# The test must not change the crontab of its user, so this program keeps the table in a file.
replace_crontab() {
    mkdir "$SCRATCH/bin"
    cat >"$SCRATCH/bin/crontab" <<END
#!/bin/sh
[ "\$1" != -l ] || exec cat "$SCRATCH/crontab"
cat >"$SCRATCH/crontab.new" && mv "$SCRATCH/crontab.new" "$SCRATCH/crontab"
END
    chmod +x "$SCRATCH/bin/crontab"
    PATH=$SCRATCH/bin:$PATH
}

every_block_of_the_guide_was_run() {
    local block
    for block in "$BLOCKS_DIR"/*.sh; do
        if [ ! -e "$block.used" ]; then
            echo "error: no scenario runs the block ${block##*/}" >&2
            return 1
        fi
    done
}
