//! Parses and formats the output of containers.

use crate::gate::Error;
use crate::text::{REDACTED, redact_urls};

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

/// Appends a frame of the daemon's log to `output`. Each frame starts with a timestamp, which is
/// removed if the frame continues a line. Podman sends a line in the parts in which it was written.
pub(super) fn append_frame(output: &mut Vec<u8>, frame: &[u8]) {
    let continues_line = output.last().is_some_and(|&byte| byte != b'\n');
    match frame.iter().position(|&byte| byte == b' ') {
        Some(space) if continues_line => output.extend_from_slice(&frame[space + 1..]),
        _ => output.extend_from_slice(frame),
    }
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

/// Returns a line of a log without the secrets that op-conductor prints: its URLs, and the value of
/// each variable that it does not know. (op-service/util.go `ValidateEnvVars`)
pub(in crate::gate) fn redact_log_line(line: &str) -> String {
    if line.contains("Unknown env var")
        && let Some(start) = line.find("env_var")
        && let Some(variable_start) = line[start..].find("OP_CONDUCTOR")
        && let Some((_, value)) = line[start + variable_start..].split_once('=')
    {
        return format!("{}{REDACTED}", &line[..line.len() - value.len()]);
    }
    redact_urls(line)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_and_unknown_variables_lose_their_secrets() {
        for line in [
            r#"lvl=warn msg="failed to connect" url=ws://ops:hunter2@relay:9/ws err="refused""#,
            r#"lvl=crit msg="Post \"https://node/v2/hunter2\": no such host""#,
            r#"lvl=warn msg="Unknown env var" prefix=OP_CONDUCTOR env_var="OP_CONDUCTOR_KEY=a hunter2""#,
            r#"{"msg":"Unknown env var","prefix":"OP_CONDUCTOR","env_var":"OP_CONDUCTOR_KEY=hunter2"}"#,
        ] {
            let redacted = redact_log_line(line);
            assert!(!redacted.contains("hunter2"), "{redacted}");
            assert_eq!(redacted.contains("_KEY="), line.contains("_KEY="));
        }
        let raft =
            r#"[INFO]  raft: entering follower state: follower="Node at a:50050 [Follower]""#;
        assert_eq!(redact_log_line(raft), raft);
    }

    #[test]
    fn parts_of_a_line_are_joined_without_their_timestamps() {
        let mut output = Vec::new();
        for frame in [
            "2027-01-02T04:14:04.1Z    v0.9.4",
            "2027-01-02T04:14:04.2Z \n",
            "2027-01-02T04:14:04.3Z --consensus",
            "2027-01-02T04:14:04.4Z .addr",
            "2027-01-02T04:14:04.5Z  value\n",
        ] {
            append_frame(&mut output, frame.as_bytes());
        }
        let lines = parse_log_lines(&output, OutputStream::Stdout);
        let texts: Vec<_> = lines.iter().map(|line| line.text.as_str()).collect();
        assert_eq!(texts, ["   v0.9.4", "--consensus.addr value"]);
    }
}
