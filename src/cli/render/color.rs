//! Adds color to result words and severities on a terminal. Color is never the only signal.

use super::text::ResultWord;

const GREEN: &str = "\x1b[1;32m";
const YELLOW: &str = "\x1b[1;33m";
const RED: &str = "\x1b[1;31m";
const CYAN: &str = "\x1b[1;36m";
const RESET: &str = "\x1b[0m";

/// The labels that begin a diagnostic, with their colors.
const SEVERITIES: [(&str, &str); 3] = [("error", RED), ("warning", YELLOW), ("note", CYAN)];

/// The words that begin the output of `status`, with their colors.
const CLUSTER_STATES: [(&str, &str); 6] = [
    ("HEALTHY", GREEN),
    ("DEGRADED", YELLOW),
    ("HALTED", RED),
    ("SPLIT BRAIN", RED),
    ("STANDBY", YELLOW),
    ("UNKNOWN", YELLOW),
];

/// Returns whether the environment allows color. See <https://no-color.org>.
pub(crate) fn is_allowed() -> bool {
    let is_disabled = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let is_capable =
        std::env::var_os("TERM").is_some_and(|value| !value.is_empty() && value != "dumb");
    is_capable && !is_disabled
}

/// Colors the result word or severity at the start of each line of `text`.
pub(crate) fn highlight(text: &str) -> String {
    text.split_inclusive('\n').map(highlight_line).collect()
}

fn highlight_line(line: &str) -> String {
    if let Some((label, rest)) = line.split_once(':')
        && let Some(color) = label_color(label)
    {
        return format!("{color}{label}{RESET}:{rest}");
    }
    line.to_owned()
}

/// Returns the color of a label such as `OK`, `warning` or `error[BOLT-006]`.
fn label_color(label: &str) -> Option<&'static str> {
    if let Some(word) = ResultWord::ALL
        .into_iter()
        .find(|word| word.as_str() == label)
    {
        return Some(match word {
            ResultWord::Ok => GREEN,
            ResultWord::Warning | ResultWord::Incomplete => YELLOW,
            ResultWord::Failed | ResultWord::Refused => RED,
        });
    }
    let severity = label
        .split_once('[')
        .map_or(label, |(severity, _id)| severity);
    SEVERITIES
        .into_iter()
        .chain(CLUSTER_STATES)
        .find(|(name, _)| *name == severity)
        .map(|(_, color)| color)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_result_words_and_severities_are_colored() {
        assert_eq!(highlight("OK: done\n"), format!("{GREEN}OK{RESET}: done\n"));
        assert_eq!(
            highlight("error[BOLT-006]: x"),
            format!("{RED}error[BOLT-006]{RESET}: x")
        );
        let plain = "Term: 4\n  error: indented\nOKAY: no\n";
        assert_eq!(highlight(plain), plain);
    }
}
