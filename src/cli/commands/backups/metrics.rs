//! The Prometheus metrics of `backups list` and `backups verify`.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::Timestamp;

use crate::backup::{AuditResult, AuditedBackup, Catalog};
use crate::cli::render::prometheus::Gauge;

/// Renders the number of readable backups in each directory, and the times of each server's latest
/// backup and of the latest block in that backup. The `failed` directories have no readable backup.
pub(super) fn render_list_metrics(catalogs: &[&Catalog], failed: &[&Path]) -> String {
    let mut count = Gauge::new("backups", "Number of readable backups in the directory.");
    let mut latest = Gauge::new(
        "latest_backup_timestamp_seconds",
        "Unix time of the latest readable backup that contains the server.",
    );
    let mut block = Gauge::new(
        "latest_backup_block_timestamp_seconds",
        "Unix time of the server's latest block in its latest backup.",
    );
    let mut missing = Gauge::new(
        "backup_missing",
        "1 for a member whose only backups are empty, corrupt or dated in the future.",
    );
    for directory in failed {
        count.set(&[("directory", &directory.display().to_string())], 0);
    }
    for catalog in catalogs {
        let directory = catalog.directory.display().to_string();
        let readable = catalog
            .entries
            .iter()
            .filter(|backup| backup.info.problem.is_none());
        count.set(&[("directory", &directory)], readable.count());

        for member in catalog.backed_up_members() {
            let mut labels = vec![("directory", directory.as_str()), ("server", member.id)];
            labels.extend(
                member
                    .other_cluster
                    .as_deref()
                    .map(|label| ("other_cluster", label)),
            );
            let Some(backup) = member.latest else {
                missing.set(&labels, 1);
                continue;
            };
            latest.set(&labels, backup.created.as_second());
            if let Some(timestamp) = backup.head_timestamp {
                block.set(&labels, timestamp);
            }
        }
    }
    format!("{count}{latest}{block}{missing}")
}

/// Renders whether each backup is valid, and how many in each directory could not be checked.
pub(super) fn render_verify_metrics(backups: &[AuditedBackup], now: Timestamp) -> String {
    let mut valid = Gauge::new("backup_valid", "Whether the backup passes verification.");
    let mut not_checked_counts: BTreeMap<String, usize> = BTreeMap::new();
    for audited in backups {
        let directory = audited.directory.display().to_string();
        let not_checked_count = not_checked_counts.entry(directory.clone()).or_default();
        if audited.result == AuditResult::NotChecked {
            *not_checked_count += 1;
        } else {
            let name = audited
                .backup
                .file_name()
                .unwrap_or_default()
                .to_string_lossy();
            valid.set(
                &[("directory", &directory), ("backup", &name)],
                u8::from(audited.result == AuditResult::Valid),
            );
        }
    }

    let mut not_checked = Gauge::new(
        "backups_not_checked",
        "Number of backups that could not be verified because of an I/O error.",
    );
    let mut time = Gauge::new(
        "backups_verify_timestamp_seconds",
        "Unix time of the verification.",
    );
    for (directory, count) in &not_checked_counts {
        not_checked.set(&[("directory", directory)], count);
        time.set(&[("directory", directory)], now.as_second());
    }
    format!("{valid}{not_checked}{time}")
}
