//! The JUnit and HTML reports of a run that has no result.
//!
//! CI systems read these files whatever the exit status was, so a report of an earlier run must never survive a later one.

use std::fs::{
    File, {self},
};
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::failure::Failure;
use crate::cli::args::argv::Line;
use crate::cli::render::output_file::{is_one_file, is_stream, try_report, warn};
use crate::cli::render::{html, junit};

/// The subcommands that write reports.
const REPORTING: [&str; 2] = ["verify", "gate"];
/// Every report has the name of the program within this many bytes of its start.
const HEADER_LEN: u64 = 1024;

/// Replaces the reports of an earlier run before this run starts, in case it is killed or cannot write its own.
pub(crate) fn invalidate(line: &Line<'_>) {
    let only_cleans_up = line
        .flag("--clean")
        .is_some_and(|flag| line.is_enabled(flag));
    if !only_cleans_up {
        let failure = Failure::unable(anyhow!(
            "the command did not finish, or could not write this report"
        ));
        write_where(line, &failure, is_earlier_report);
    }
}

/// Writes `failure` to every report that the command line names.
pub(crate) fn write_failure(line: &Line<'_>, failure: &Failure) {
    if REPORTING.contains(&subcommand(line)) {
        write_where(line, failure, |_| true);
    } else {
        // The subcommand may be misspelled. But the flag may also be a mistake, so no other file is replaced.
        write_where(line, failure, is_earlier_report);
    }
}

/// Returns the name of the subcommand, whichever alias was typed.
pub(crate) fn subcommand<'a>(line: &Line<'a>) -> &'a str {
    line.verbs.get(1).unwrap_or(&line.verbs[0]).get_name()
}

fn write_where(line: &Line<'_>, failure: &Failure, should_write: impl Fn(&Path) -> bool) {
    let name = subcommand(line);
    let junit_paths = report_paths(line, "--junit");
    for path in junit_paths.iter().filter(|path| should_write(path)) {
        replace("--junit", path, junit::render(junit::failed(name, failure)));
    }
    for path in report_paths(line, "--html") {
        if should_write(&path)
            && !junit_paths
                .iter()
                .any(|junit_path| is_one_file(junit_path, &path))
        {
            replace("--html", &path, Ok(html::failure(name, failure)));
        }
    }
}

/// Returns the paths that were given for the report `flag`.
fn report_paths(line: &Line<'_>, flag: &str) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = line
        .values_of(flag)
        .into_iter()
        .map(PathBuf::from)
        .collect();
    // Environment variables are applied to the command line only after its subcommand has been recognized.
    if line.verbs.len() == 1 {
        for subcommand in REPORTING {
            let name = format!(
                "OP_CONDUCTOR_INIT_{subcommand}_{}",
                flag.trim_start_matches('-')
            );
            paths.extend(std::env::var_os(name.to_uppercase()).map(PathBuf::from));
        }
    }
    paths
}

/// Writes a report. If that fails, an earlier report is removed, or else emptied: neither needs free space, and emptying needs no
/// write access to the directory.
fn replace(flag: &'static str, path: &Path, text: anyhow::Result<String>) {
    let Err(error) = text.and_then(|text| try_report(flag, path, &text)) else {
        return;
    };
    if is_earlier_report(path)
        && fs::remove_file(path).is_err()
        && (path.is_symlink() || File::create(path).is_err())
    {
        warn(&error.context("cannot replace the report of an earlier run"));
    }
}

/// Returns whether `path` is a report that this program wrote.
fn is_earlier_report(path: &Path) -> bool {
    if is_stream(path) || !path.is_file() {
        return false;
    }
    let mut header = Vec::new();
    if File::open(path)
        .and_then(|file| file.take(HEADER_LEN).read_to_end(&mut header))
        .is_err()
    {
        return false;
    }
    let header = String::from_utf8_lossy(&header);
    header.starts_with('<') && header.contains(env!("CARGO_PKG_NAME"))
}
