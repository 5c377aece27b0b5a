//! The Prometheus metrics of `backups list`.

use std::collections::BTreeMap;
use std::path::Path;

use jiff::{SignedDuration, Timestamp};

use crate::backup::BackupInfo;
use crate::cli::render::prometheus::Gauge;

/// How far the clock of the host that created a backup may be ahead of the local clock.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// Renders the number of readable backups in `backup_dir`, and the time of each server's latest
/// backup.
pub(super) fn render_metrics(backup_dir: &Path, backups: &[BackupInfo], now: Timestamp) -> String {
    let directory = backup_dir.display().to_string();

    let mut count = Gauge::new("backups", "Number of readable backups in the directory.");
    let readable = backups.iter().filter(|backup| backup.problem.is_none());
    count.set(&[("directory", &directory)], readable.count());

    let mut latest = Gauge::new(
        "latest_backup_timestamp_seconds",
        "Unix time of the latest readable backup that contains the server.",
    );
    for (server, created) in latest_backup_times(backups, now) {
        latest.set(
            &[("directory", &directory), ("server", server)],
            created.as_second(),
        );
    }
    format!("{count}{latest}")
}

/// Returns the creation time of the latest backup of each server.
///
/// A backup that is dated in the future is left out, because it would hide until that date that no
/// new backups are being created.
fn latest_backup_times(backups: &[BackupInfo], now: Timestamp) -> BTreeMap<&str, Timestamp> {
    let mut times = BTreeMap::new();
    for backup in backups {
        let Some(created) = backup.created else {
            continue;
        };
        if created.duration_since(now) > MAX_CLOCK_SKEW {
            continue;
        }
        for node in &backup.nodes {
            let latest = times.entry(node.id.as_str()).or_insert(created);
            *latest = created.max(*latest);
        }
    }
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{NodeEntry, NodeInfo};

    fn backup(created_secs: i64, server_ids: &[&str]) -> BackupInfo {
        let nodes = server_ids.iter().map(|&id| NodeEntry {
            id: id.to_owned(),
            running: false,
            rewritten: Vec::new(),
            info: NodeInfo::default(),
        });
        BackupInfo {
            created: Timestamp::from_second(created_secs).ok(),
            nodes: nodes.collect(),
            ..BackupInfo::default()
        }
    }

    fn samples(backups: &[BackupInfo]) -> Vec<String> {
        let now = Timestamp::from_second(1_000).unwrap();
        let text = render_metrics(Path::new("/b"), backups, now);
        text.lines()
            .filter_map(|line| line.strip_prefix("op_conductor_init_"))
            .map(str::to_owned)
            .collect()
    }

    #[test]
    fn each_server_has_the_time_of_its_latest_backup() {
        assert_eq!(
            samples(&[backup(100, &["a", "b"]), backup(200, &["a"])]),
            [
                r#"backups{directory="/b"} 2"#,
                r#"latest_backup_timestamp_seconds{directory="/b",server="a"} 200"#,
                r#"latest_backup_timestamp_seconds{directory="/b",server="b"} 100"#,
            ]
        );
    }

    #[test]
    fn backup_from_the_future_is_not_the_latest() {
        assert_eq!(
            samples(&[backup(1_060, &["a"]), backup(9_000, &["a"])])[1..],
            [r#"latest_backup_timestamp_seconds{directory="/b",server="a"} 1060"#]
        );
    }

    #[test]
    fn unreadable_backup_is_not_counted() {
        let unreadable = BackupInfo {
            problem: Some("truncated".to_owned()),
            ..BackupInfo::default()
        };
        assert_eq!(samples(&[unreadable]), [r#"backups{directory="/b"} 0"#]);
    }
}
