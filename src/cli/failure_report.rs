//! Reports a failure in every format that the command line asks for, even if that line could not be parsed.

use std::process::ExitCode;

use super::failure::Failure;
use super::report_files;
use crate::cli::args::argv::Line;
use crate::cli::args::redact::redact_arguments;
use crate::cli::render::github;
use crate::cli::render::output::{
    print_error, {self},
};
use crate::payload::Release;

/// Reports a failure everywhere, and returns its exit status.
pub(crate) fn end(failure: Failure, line: &Line<'_>) -> ExitCode {
    let failure = failure.redacted(|text| redact_arguments(text, line));
    report(&failure, line);
    output::error(&failure);
    ExitCode::from(failure.exit_code())
}

/// Reports a failure to programs: as JSON, to GitHub, and in the report files. Nothing is written to stderr.
pub(crate) fn report(failure: &Failure, line: &Line<'_>) {
    let formats = line.values_of("--format");
    let wants_github = formats.iter().any(|format| format == "github");
    let is_gate = report_files::subcommand(line) == "gate";
    if wants_github {
        github::add_failure(failure);
    }
    let answer = failure.answer();
    // If gate fails after it has a result, only printing that result has failed, and its reports are correct.
    if answer.is_some() || !is_gate {
        report_files::write_failure(line, failure);
    }
    let Some(answer) = answer else { return };
    if formats.iter().any(|format| format == "json") {
        print_error(&answer);
    }
    if is_gate && wants_github {
        let failed = redact_arguments(&gate_targets(line), line);
        _ = github::add_output(&[("verdict", answer.message), ("failed", failed)]);
    }
}

/// Returns the targets that `gate` was asked to test, separated by commas, with the names that its results use.
fn gate_targets(line: &Line<'_>) -> String {
    let mut targets = Vec::new();
    for value in ["--target", "--image", "--upgrade"]
        .into_iter()
        .flat_map(|flag| line.values_of(flag))
    {
        for item in value.to_string_lossy().split(',') {
            targets.push(
                item.split("..")
                    .map(target_name)
                    .collect::<Vec<_>>()
                    .join(".."),
            );
        }
    }
    if targets.is_empty() {
        target_name(Release::newest().name)
    } else {
        targets.join(",")
    }
}

fn target_name(text: &str) -> String {
    match text.parse::<Release>() {
        Ok(release) if !text.contains([':', '/', '@']) => format!("op-conductor:{}", release.name),
        _ => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    #[test]
    fn values_are_found_in_a_line_that_clap_rejects() {
        let words = [
            "x",
            "gate",
            "--nope",
            "--target",
            "latest",
            "--html",
            "--target=v1,v0.9.4",
            "--targets=v3",
        ];
        let command = crate::cli::command();
        let line = Line::new(&command, &words.map(OsString::from));
        assert_eq!(line.values_of("--target"), ["latest", "v1,v0.9.4"]);
        assert!(line.values_of("--html").is_empty(), "a flag is not a file");
        assert_eq!(gate_targets(&line), "latest,v1,op-conductor:v0.9.4");
    }
}
