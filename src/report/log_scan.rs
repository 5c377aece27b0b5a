//! Finds the known messages in a whole log, and separates its problems from its normal lines.

use std::cmp::Reverse;
use std::sync::LazyLock;

use aho_corasick::{AhoCorasick, MatchKind};

use super::symptoms::{self, Symptom};

/// The level of a log line, in ascending order of severity.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Level {
    /// The levels trace, debug and info.
    Info,
    Warning,
    Error,
    Critical,
}

/// The names that op-conductor, op-node and Raft give to the levels.
const LEVEL_NAMES: [(&str, Level); 9] = [
    ("trace", Level::Info),
    ("trce", Level::Info),
    ("debug", Level::Info),
    ("dbug", Level::Info),
    ("info", Level::Info),
    ("warn", Level::Warning),
    ("error", Level::Error),
    ("eror", Level::Error),
    ("crit", Level::Critical),
];

/// The texts that mark a level, and the search for them. The first marker in a line counts.
static LEVEL_MARKERS: LazyLock<(Vec<Level>, AhoCorasick)> = LazyLock::new(|| {
    let mut levels = Vec::new();
    let mut markers = Vec::new();
    for (name, level) in LEVEL_NAMES {
        let upper = name.to_uppercase();
        // Raft's format, and the terminal format without and with color.
        markers.extend([
            format!("[{upper}]"),
            format!("{upper:<5}["),
            format!("{upper:<5}\x1b[0m"),
        ]);
        // logfmt, JSON, and JSON inside the JSON of Docker's log files.
        for separator in ["=", "\":\"", "\\\":\\\""] {
            for key in ["lvl", "level"] {
                markers.push(format!("{key}{separator}{name}"));
                markers.push(format!("{key}{separator}{upper}"));
            }
        }
        levels.resize(markers.len(), level);
    }
    let search = AhoCorasick::builder()
        .match_kind(MatchKind::LeftmostFirst)
        .build(markers)
        .expect("a few short patterns are within the limits");
    (levels, search)
});

/// The lines of a log that have one cause.
#[derive(Debug)]
pub(crate) struct Occurrence {
    pub symptom: &'static Symptom,
    /// The phrase in the last of the lines.
    pub phrase: &'static str,
    pub line_count: usize,
    /// The number of the last of the lines, counted from 1.
    pub last_line: usize,
    /// Whether a healthy cluster logs these lines too.
    pub is_normal: bool,
    /// The highest level among the lines.
    level: Level,
}

/// The known messages of a log.
#[derive(Debug, Default)]
pub(crate) struct LogScan {
    /// The problems by descending level, followed by the normal messages. The order within a level
    /// is that of the log, because a cause precedes its consequences.
    pub occurrences: Vec<Occurrence>,
    pub line_count: usize,
    /// The number of error lines that have no entry.
    pub unknown_error_count: usize,
    /// The number of the first of those lines.
    pub first_unknown_error: Option<usize>,
}

/// Finds the cause of each line of `log`.
pub(crate) fn scan(log: &str) -> LogScan {
    let mut scan = LogScan::default();
    for line in log.lines() {
        scan.line_count += 1;
        let level = find_level(line);
        let Some(cause) = symptoms::find_cause(line) else {
            if level >= Some(Level::Error) {
                scan.unknown_error_count += 1;
                scan.first_unknown_error.get_or_insert(scan.line_count);
            }
            continue;
        };

        // A panic has no level.
        let level = level.unwrap_or(Level::Critical);
        let is_normal = cause.is_normal || level == Level::Info;
        let known = scan.occurrences.iter_mut().find(|known| {
            std::ptr::eq(known.symptom, cause.symptom) && known.is_normal == is_normal
        });
        match known {
            Some(known) => {
                known.phrase = cause.phrase;
                known.line_count += 1;
                known.last_line = scan.line_count;
                known.level = known.level.max(level);
            }
            None => scan.occurrences.push(Occurrence {
                symptom: cause.symptom,
                phrase: cause.phrase,
                line_count: 1,
                last_line: scan.line_count,
                is_normal,
                level,
            }),
        }
    }
    scan.occurrences
        .sort_by_key(|occurrence| (occurrence.is_normal, Reverse(occurrence.level)));
    scan
}

/// Returns whether `text` has the level marker of a log line, or starts as Go's errors usually do.
/// Other messages cannot be told from an operator's own words.
pub(crate) fn is_log_message(text: &str) -> bool {
    const ERROR_PREFIXES: [&str; 4] = ["failed to ", "could not ", "unable to ", "panic: "];
    let lower_case = text.to_lowercase();
    find_level(text).is_some()
        || ERROR_PREFIXES
            .iter()
            .any(|prefix| lower_case.starts_with(prefix))
}

fn find_level(line: &str) -> Option<Level> {
    let (levels, search) = &*LEVEL_MARKERS;
    search.find(line).map(|marker| levels[marker.pattern()])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn level_is_found_in_every_log_format() {
        for line in [
            r#"t=2026-12-29T17:01:41+0000 lvl=warn msg="x" err="[ERROR] y""#,
            r#"{"t":"2026-12-29","lvl":"warn","msg":"x"}"#,
            r#"{"time":"2026-12-29","level":"WARN","msg":"x"}"#,
            r#"{"log":"{\"lvl\":\"warn\",\"msg\":\"x\"}\n","stream":"stdout"}"#,
            "seq-1  | 2026-12-29T17:02:32.715Z [WARN]  raft: x",
            "Dec 29 17:02:32 seq-1 op-conductor[108]: WARN [12-29|17:02:32.715] x",
            "\x1b[33mWARN \x1b[0m[12-29|17:02:32.715] x",
        ] {
            assert_eq!(find_level(line), Some(Level::Warning), "{line}");
        }
        assert_eq!(find_level("panic: msgpack decode error [pos 0]"), None);
    }
}
