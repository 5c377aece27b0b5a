//! Reports a failure in every format that the command line requests, even if clap rejects that
//! command line.

use std::process::ExitCode;

use super::args::argv::Argv;
use super::args::redact::redact_arguments;
use super::failure::Failure;
use super::render::{github, output};
use super::{failure_report_files, suggestions};
use crate::payload::Release;

/// Reports a failure on stderr and in every requested format, and returns its exit status.
pub(crate) fn report(mut failure: Failure, argv: &Argv<'_>) -> ExitCode {
    if let Some(hint) = suggestions::backup_command_hint(argv) {
        failure = failure.hint(hint);
    } else if let Some(hint) = suggestions::release_name_hint(argv) {
        failure = failure.hint(hint);
    }
    let failure = failure.map_text(|text| redact_arguments(text, argv));
    write_requested_formats(&failure, argv);
    output::print_error(&failure);
    ExitCode::from(failure.exit_code())
}

/// Reports a failure as JSON, to GitHub and in the report files, as far as `argv` requests them.
/// The caller must have redacted the failure, and prints it to stderr.
pub(crate) fn write_requested_formats(failure: &Failure, argv: &Argv<'_>) {
    let formats = argv.values_of("--format");
    let wants_github = formats.iter().any(|format| format == "github");
    let wants_json = formats.iter().any(|format| format == "json");
    let is_gate = argv.subcommand_name() == Some("gate");

    if wants_github {
        github::report_failure(failure);
    }
    let json = failure.to_json();
    // If gate fails after it has a result, only printing has failed, and its reports are correct.
    if json.is_some() || !is_gate {
        failure_report_files::write_failure(argv, failure);
    }

    let Some(json) = json else { return };
    if wants_json {
        output::print_json_error(&json);
    }
    if is_gate && wants_github {
        let failed_targets = redact_arguments(&gate_targets(argv), argv);
        _ = github::add_output(&[("verdict", json.message), ("failed", failed_targets)]);
    }
}

/// Returns the targets that `gate` was given, separated by commas and named as in its results.
fn gate_targets(argv: &Argv<'_>) -> String {
    let mut targets = Vec::new();
    for flag in ["--target", "--image", "--upgrade"] {
        for list in argv.values_of(flag) {
            for target in list.to_string_lossy().split(',') {
                // An upgrade has the form `OLD..NEW`.
                let names: Vec<String> = target.split("..").map(target_name).collect();
                targets.push(names.join(".."));
            }
        }
    }
    if targets.is_empty() {
        target_name(Release::gate_default().name)
    } else {
        targets.join(",")
    }
}

/// Returns `op-conductor:VERSION` for a release, and an image reference unchanged.
fn target_name(target: &str) -> String {
    match target.parse::<Release>() {
        Ok(release) if !target.contains([':', '/', '@']) => {
            format!("op-conductor:{}", release.name)
        }
        _ => target.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_found_in_a_command_line_that_clap_rejects() {
        let command = crate::cli::command();
        let argv = Argv::from_strs(
            &command,
            [
                "gate",
                "--nope",
                "--target",
                "latest",
                "--html",
                "--target=v1,v0.9.4",
                "--targets=v3",
            ],
        );
        assert_eq!(argv.values_of("--target"), ["latest", "v1,v0.9.4"]);
        assert!(argv.values_of("--html").is_empty(), "a flag is not a file");
        assert_eq!(gate_targets(&argv), "latest,v1,op-conductor:v0.9.4");
    }
}
