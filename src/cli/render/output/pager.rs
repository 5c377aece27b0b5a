//! Shows long text in the operator's pager.

use std::env;
use std::io::{self, IsTerminal, Write};
use std::process::{Command, Stdio};

/// The number of lines that fit on the smallest usual terminal, together with the prompt.
const MAX_UNPAGED_LINES: usize = 23;
/// Makes `less` end if the text fits on the screen or at Ctrl-C, and leave the text there.
const LESS_OPTIONS: &str = "FKX";

/// Shows `text` in `$PAGER` or `less`, if it is long and a person reads it. Returns whether it did.
pub(super) fn try_show(text: &str) -> bool {
    let is_interactive = io::stdin().is_terminal()
        && io::stdout().is_terminal()
        && env::var("TERM").is_ok_and(|name| name != "dumb");
    if !is_interactive || text.lines().count() <= MAX_UNPAGED_LINES {
        return false;
    }
    let pager = env::var("PAGER").unwrap_or_else(|_| "less".to_owned());
    let mut words = pager.split_whitespace();
    let Some(program) = words.next() else {
        return false;
    };
    let mut command = Command::new(program);
    command.args(words).stdin(Stdio::piped());
    if env::var_os("LESS").is_none() {
        command.env("LESS", LESS_OPTIONS);
    }
    let Ok(mut child) = command.spawn() else {
        return false;
    };
    if let Some(mut stdin) = child.stdin.take() {
        // The reader may quit before the end of the text.
        _ = stdin.write_all(text.as_bytes());
    }
    child.wait().is_ok_and(|status| status.success())
}
