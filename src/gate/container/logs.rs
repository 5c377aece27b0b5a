//! Parses and formats the output of containers.

use crate::gate::Error;

/// A line that a container printed.
#[derive(Debug, Clone, Default)]
pub(in crate::gate) struct LogLine {
    /// The time by the daemon's clock.
    pub time: jiff::Timestamp,
    pub text: String,
    pub stream: OutputStream,
}

/// The stream to which a line was printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(in crate::gate) enum OutputStream {
    #[default]
    Stdout,
    Stderr,
}

/// Parses Docker's log output, in which each line starts with a timestamp and a space. Other lines
/// are skipped.
pub(super) fn parse_log_lines(output: &[u8], stream: OutputStream) -> Vec<LogLine> {
    let mut lines = Vec::new();
    for line in String::from_utf8_lossy(output).lines() {
        if let Some((time, text)) = line.split_once(' ')
            && let Ok(time) = time.parse()
        {
            lines.push(LogLine {
                time,
                text: text.to_owned(),
                stream,
            });
        }
    }
    lines
}

/// Formats a container's log under a heading. If the log could not be read, the error takes its
/// place.
pub(in crate::gate) fn format_log_section(
    title: &str,
    lines: Result<Vec<LogLine>, Error>,
) -> String {
    let body = match lines {
        Ok(lines) => lines.into_iter().map(|line| line.text + "\n").collect(),
        Err(error) => format!("{error}\n"),
    };
    format!("---- {title}\n{body}")
}
