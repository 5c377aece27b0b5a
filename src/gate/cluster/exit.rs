//! Interprets the exit code and the last log lines of a server.

/// The exit code of a process that SIGKILL ended.
const SIGKILL_EXIT_CODE: i64 = 128 + 9;
/// The exit code of a process that SIGTERM ended, such as a wrapper script without a signal
/// handler.
const SIGTERM_EXIT_CODE: i64 = 128 + 15;

/// How a server reacted to SIGTERM.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Shutdown {
    /// The server exited normally.
    Clean,
    /// The server was still running after the grace period.
    Killed,
    /// The server panicked or exited with an error.
    Crashed { code: i64 },
}

impl Shutdown {
    /// Classifies a shutdown from the exit code and the lines logged since the server started.
    ///
    /// Every known release exits with 0 after SIGTERM. (op-service/cliapp/lifecycle.go
    /// LifecycleCmd)
    pub(super) fn classify(code: i64, lines: &[String]) -> Shutdown {
        // A wrapper script can hide the exit code of a panic.
        let has_panicked = has_panicked(lines);
        match code {
            0 | SIGTERM_EXIT_CODE if !has_panicked => Shutdown::Clean,
            SIGKILL_EXIT_CODE if !has_panicked => Shutdown::Killed,
            _ => Shutdown::Crashed { code },
        }
    }
}

/// Returns whether the log has the beginning of a Go panic, or of a fatal error of the runtime.
pub(crate) fn has_panicked(lines: &[String]) -> bool {
    lines
        .iter()
        .any(|line| line.starts_with("panic:") || line.starts_with("fatal error:"))
}

/// A resource that the host could not provide to a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum HostShortage {
    /// The server's port was in use. Raft's port 50050 is ephemeral, so the kernel may have
    /// assigned it to Docker's name server or to a client.
    Port,
    DiskSpace,
}

impl HostShortage {
    /// Recognizes Go's messages for `EADDRINUSE` and `ENOSPC`.
    pub(super) fn from_log_line(line: &str) -> Option<HostShortage> {
        if line.contains("address already in use") {
            Some(HostShortage::Port)
        } else if line.contains("no space left on device") {
            Some(HostShortage::DiskSpace)
        } else {
            None
        }
    }
}

/// Returns the log line that best explains a failure: the first line of a crash with its place, the
/// last error, or the last line.
pub(super) fn find_reason(lines: &[String]) -> Option<String> {
    const CRASH_MARKERS: [&str; 4] = ["panic:", "fatal error:", "lvl=crit", "level=crit"];
    const ERROR_MARKERS: [&str; 3] = ["lvl=error", "level=error", "[ERROR]"];
    if let Some(index) = lines
        .iter()
        .position(|line| contains_any(line, &CRASH_MARKERS))
    {
        let message = extract_message(&lines[index]);
        return Some(match find_first_frame(&lines[index..]) {
            Some(frame) => format!("{message}, in {frame}"),
            None => message,
        });
    }
    let line = lines
        .iter()
        .rfind(|line| contains_any(line, &ERROR_MARKERS))
        .or(lines.last())?;
    Some(extract_message(line))
}

/// Describes the first frame of a Go stack trace that is outside the runtime. A frame is a line with
/// the call, and an indented line with its file.
fn find_first_frame(lines: &[String]) -> Option<String> {
    const RUNTIME_PREFIXES: [&str; 5] = ["runtime.", "runtime/", "panic(", "internal/", "sync."];
    for (call, location) in lines.iter().zip(lines.iter().skip(1)) {
        let is_frame = location.starts_with('\t') && location.contains(".go:");
        if !is_frame
            || RUNTIME_PREFIXES
                .iter()
                .any(|prefix| call.starts_with(prefix))
        {
            continue;
        }
        // The call ends with its arguments, and the location with the offset of the instruction.
        let function = call
            .rsplit_once('(')
            .map_or(call.as_str(), |(name, _)| name);
        let file = location.split(" +0x").next().unwrap_or_default().trim();
        return Some(format!("{} ({})", base_name(function), base_name(file)));
    }
    None
}

/// Returns the part of a path after its last slash.
fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// Returns the message in a log line, without its timestamp, level and stack trace.
fn extract_message(line: &str) -> String {
    // op-conductor's errors include their stack trace, with escaped line breaks.
    let line = line.split("\\n").next().unwrap_or_default().trim();

    // A fatal error is logged as `msg="Application failed" message="..."`.
    // (op-conductor/cmd/main.go)
    if let Some((_, message)) = line.split_once(" message=\"") {
        let message = message.strip_suffix('"').unwrap_or(message);
        return message.replace("\\\"", "\"");
    }
    // The timestamp and the level precede `msg=`.
    let message_start = line.find("msg=").unwrap_or(0);
    line[message_start..].to_owned()
}

fn contains_any(line: &str, markers: &[&str]) -> bool {
    markers.iter().any(|marker| line.contains(marker))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(texts: &[&str]) -> Vec<String> {
        texts.iter().map(ToString::to_string).collect()
    }

    fn reason(texts: &[&str]) -> String {
        find_reason(&lines(texts)).unwrap()
    }

    #[test]
    fn a_crash_is_explained_by_its_first_line() {
        let crash = [
            "lvl=error msg=x",
            "panic: invalid page type",
            "goroutine 1 [running]:",
            "main.go:71 +0x1ce",
        ];
        assert_eq!(reason(&crash), "panic: invalid page type");
        assert_eq!(
            reason(&[
                "lvl=info msg=a",
                r"lvl=crit msg=b err=c\nstack",
                "lvl=info msg=closing"
            ]),
            "msg=b err=c"
        );
        assert_eq!(
            reason(&[r#"t=1 lvl=crit msg="Application failed" message="open \"a\": no""#]),
            r#"open "a": no"#
        );
        assert_eq!(
            reason(&["lvl=error msg=a", "lvl=error msg=b", "last"]),
            "msg=b"
        );
        assert_eq!(reason(&["first", "last"]), "last");
        assert_eq!(find_reason(&[]), None);
    }

    #[test]
    fn a_panic_names_its_first_frame_outside_the_runtime() {
        let crash = [
            "panic: runtime error: invalid memory address or nil pointer dereference",
            "[signal SIGSEGV: segmentation violation code=0x1 addr=0x0 pc=0x1]",
            "goroutine 7 [running]:",
            "panic({0x1, 0x2})",
            "\truntime/panic.go:860 +0x13a",
            "runtime.panicmem(...)",
            "\truntime/panic.go:336",
            "example.org/optimism/op-conductor/conductor.(*OpConductor).action(0xc0, {0x1, 0x2})",
            "\texample.org/optimism@v1.19.0/op-conductor/conductor/service.go:741 +0x1ce",
            "main.main()",
            "\tmain.go:71 +0x1ce",
        ];
        insta::assert_snapshot!(reason(&crash), @"panic: runtime error: invalid memory address or nil pointer dereference, in conductor.(*OpConductor).action (service.go:741)");
    }

    #[test]
    fn an_error_code_or_a_panic_at_shutdown_is_a_crash() {
        assert_eq!(
            Shutdown::classify(0, &lines(&["lvl=error msg=x"])),
            Shutdown::Clean
        );
        assert_eq!(Shutdown::classify(143, &[]), Shutdown::Clean);
        assert_eq!(Shutdown::classify(137, &[]), Shutdown::Killed);
        assert_eq!(Shutdown::classify(2, &[]), Shutdown::Crashed { code: 2 });
        assert_eq!(
            Shutdown::classify(0, &lines(&["panic: closed channel"])),
            Shutdown::Crashed { code: 0 }
        );
    }
}
