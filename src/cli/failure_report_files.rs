//! Writes the JUnit and HTML reports of a run that has no result.
//!
//! CI systems read these files whatever the exit status was, so a report of an earlier run must
//! never survive a later one.

use std::fs::{self, File};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::anyhow;
use rustix::fs::{Mode, OFlags};

use super::args::argv::Argv;
use super::failure::Failure;
use super::render::output_file::{is_same_file, is_stream, try_write_report, warn_not_written};
use super::render::{html, junit};

/// The subcommands that write reports.
const REPORTING_SUBCOMMANDS: [&str; 3] = ["verify", "status", "gate"];
/// Every report has the name of the program within this many bytes of its start.
const HEADER_LEN: u64 = 1024;

/// Replaces the reports of an earlier run before this run starts, in case it is killed or cannot
/// write its own.
pub(crate) fn invalidate(argv: &Argv<'_>) {
    let only_cleans_up = argv.flag("--clean").is_some_and(|flag| argv.has(flag));
    if !only_cleans_up {
        let failure = Failure::new(anyhow!(
            "the command did not finish, or could not write this report"
        ));
        write_reports(argv, &failure, is_earlier_report);
    }
}

/// Writes `failure` to every report that the command line names.
pub(crate) fn write_failure(argv: &Argv<'_>, failure: &Failure) {
    if argv
        .subcommand_name()
        .is_some_and(|name| REPORTING_SUBCOMMANDS.contains(&name))
    {
        write_reports(argv, failure, |_| true);
    } else {
        // The subcommand may be misspelled. But the flag may also be a mistake, so only earlier
        // reports are replaced.
        write_reports(argv, failure, is_earlier_report);
    }
}

/// Writes `failure` to each report path for which `should_write` returns true.
fn write_reports(argv: &Argv<'_>, failure: &Failure, should_write: impl Fn(&Path) -> bool) {
    let name = argv
        .subcommand_name()
        .unwrap_or(argv.root_command().get_name());

    let junit_paths = report_paths(argv, "--junit");
    for path in &junit_paths {
        if should_write(path) {
            let mut suite = junit::failure_suite(name, failure);
            if let Some(subject) = state_subject(argv) {
                suite = junit::with_subject(suite, &subject);
            }
            replace_report("--junit", path, junit::render(suite));
        }
    }
    for path in &report_paths(argv, "--html") {
        if should_write(path)
            && !junit_paths
                .iter()
                .any(|junit_path| is_same_file(junit_path, path))
        {
            replace_report("--html", path, Ok(html::failure_page(name, failure)));
        }
    }
}

/// Returns the state directories of the command as the subject of a report. A URL in their place is
/// left out, because it may hold a secret.
fn state_subject(argv: &Argv<'_>) -> Option<String> {
    let values = argv.values_of("--state-dir");
    let paths: Vec<PathBuf> = values.into_iter().map(PathBuf::from).collect();
    let may_be_url = paths
        .iter()
        .any(|path| path.to_string_lossy().contains([':', '@', '?']));
    if paths.is_empty() || may_be_url {
        return None;
    }
    Some(junit::subject_of_paths(&paths))
}

/// Returns the paths that were given for the report `flag`.
fn report_paths(argv: &Argv<'_>, flag: &str) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = argv
        .values_of(flag)
        .into_iter()
        .map(PathBuf::from)
        .collect();
    // Environment variables are applied to the command line only if its subcommand is recognized.
    if argv.subcommand_name().is_none() {
        for subcommand in REPORTING_SUBCOMMANDS {
            let env_var = format!(
                "OP_CONDUCTOR_INIT_{subcommand}_{}",
                flag.trim_start_matches('-')
            );
            paths.extend(std::env::var_os(env_var.to_uppercase()).map(PathBuf::from));
        }
    }
    paths
}

/// Writes a report. If that fails, an earlier report at `path` is discarded.
fn replace_report(flag: &'static str, path: &Path, rendered: anyhow::Result<String>) {
    let Err(error) = rendered.and_then(|text| try_write_report(flag, path, &text)) else {
        return;
    };
    if is_earlier_report(path) && !remove_or_truncate(path) {
        warn_not_written(&error.context("cannot replace the report of an earlier run"));
    }
}

/// Removes a file or else truncates it, and returns whether that succeeded. Neither needs free
/// space, and truncating needs no write access to the directory.
fn remove_or_truncate(path: &Path) -> bool {
    let flags = OFlags::WRONLY | OFlags::TRUNC | OFlags::NOFOLLOW | OFlags::NONBLOCK;
    fs::remove_file(path).is_ok() || rustix::fs::open(path, flags, Mode::empty()).is_ok()
}

/// Returns whether `path` is a report that this program wrote.
fn is_earlier_report(path: &Path) -> bool {
    if is_stream(path) || !path.is_file() {
        return false;
    }
    let mut header = Vec::new();
    let read = File::open(path).and_then(|file| file.take(HEADER_LEN).read_to_end(&mut header));
    let header = String::from_utf8_lossy(&header);
    read.is_ok() && header.starts_with('<') && header.contains(env!("CARGO_PKG_NAME"))
}
