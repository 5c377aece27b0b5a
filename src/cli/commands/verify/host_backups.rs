//! Verifies several backups, such as one from each host, which were made at different times.

use std::cmp::Reverse;

use super::input_errors::read_failure;
use crate::backup::{Backup, DirectoryUse};
use crate::cli::args::state_source::StateSource;
use crate::cli::failure::Failure;
use crate::cli::render::progress::ProgressBar;
use crate::payload::Release;
use crate::state::Validity;
use crate::verify::{BackupReport, Report, combine_backups, verify_copies};

/// Returns whether `sources` are several backups and nothing else.
pub(super) fn are_separate_backups(sources: &[StateSource]) -> bool {
    sources.len() > 1 && sources.iter().all(StateSource::is_backup)
}

/// Sorts backups that the user has named by their dates, newest first.
pub(super) fn sort_newest_first(sources: &mut [StateSource]) {
    sources.sort_by_cached_key(|source| {
        let backup = Backup::open(source.path()).ok();
        Reverse(backup.map(|backup| backup.manifest().created))
    });
}

/// Verifies each backup alone, also against its manifest, and combines the reports.
pub(super) fn verify_separately(
    sources: &[StateSource],
    release: Option<Release>,
) -> Result<Report, Failure> {
    let mut backups = Vec::new();
    for source in sources {
        let report = verify_alone(source, release)?;
        let path = source.display_path.clone();
        backups.push(BackupReport { path, report });
    }
    combine_backups(&backups, release, &ProgressBar::bytes("verify")).map_err(|error| {
        read_failure(error).map_text(|text| {
            let text = text.to_owned();
            sources
                .iter()
                .fold(text, |text, source| source.replace_temp_path(&text))
        })
    })
}

fn verify_alone(source: &StateSource, release: Option<Release>) -> Result<Report, Failure> {
    // The Go tool's backup of one server has no directory that is named after the server.
    let backup = Backup::open(source.path()).ok();
    let only_id = match backup.as_ref().map(|backup| &backup.manifest().nodes[..]) {
        Some([only]) => Some(only.id.as_str()),
        _ => None,
    };
    let progress = ProgressBar::bytes("verify");
    let (mut report, read_error) = match verify_copies(source.path(), only_id, release, &progress) {
        Ok(report) => (report, None),
        Err(error) => (Report::from_findings(Vec::new()), Some(error)),
    };
    drop(progress);
    source.compare_with_manifest(DirectoryUse::Backup, &mut report)?;
    match read_error {
        // If files are missing or corrupt, the findings explain why no state could be read.
        Some(error) if Validity::new(&report.findings).passes() => Err(read_failure(error)),
        _ => Ok(report),
    }
}
