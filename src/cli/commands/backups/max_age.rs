//! The flag `--max-age`, which `backups list` and `backups verify` share.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use clap::Args;
use jiff::Timestamp;

use super::period::parse_period;
use crate::backup::{AgeLimit, Catalog, OverdueBackup, OverdueCause};
use crate::cli::render::output::print_error;
use crate::cli::render::server_lists::{detail_lines, ids_with_noun};
use crate::cli::render::text::{paragraph, shell_quote_path};
use crate::report::group_by_key;
use crate::text::one_line;

/// The start of the result line if a server is overdue.
pub(super) const OVERDUE_SUMMARY: &str = "a recent backup is missing (--max-age)";

#[derive(Debug, Args)]
pub(super) struct MaxAgeOptions {
    /// Fail if the directory has no backup, or if a member's latest backup or the unsafe head in it
    /// is older than this, such as 26h. This covers the members that have a backup in the directory.
    /// Chains with the same ids and addresses count as one, unless their networks have different names
    #[arg(long, value_name = "DURATION", value_parser = parse_period)]
    max_age: Option<Duration>,

    /// Apply --max-age only to the dates of the backups, for a cluster that produces no blocks on
    /// purpose
    #[arg(long)]
    allow_standby: bool,
}

impl MaxAgeOptions {
    pub(super) fn is_given(&self) -> bool {
        self.max_age.is_some()
    }

    /// Returns the servers in `catalog` that have no recent backup. Without the flag, there are none.
    pub(super) fn find_overdue(&self, catalog: &Catalog) -> Vec<OverdueBackup> {
        let Some(max_age) = self.max_age else {
            return Vec::new();
        };
        let limit = AgeLimit {
            max_age,
            allows_standby: self.allow_standby,
        };
        catalog.find_overdue(limit, Timestamp::now())
    }
}

/// Explains a failure on stderr, for an output format that has no place for it.
pub(super) fn report_overdue(overdue: &[OverdueBackup]) {
    if !overdue.is_empty() {
        let details = render_overdue(overdue).join("\n");
        print_error(format_args!(
            "error: {OVERDUE_SUMMARY}\n{}",
            details.trim_end()
        ));
    }
}

/// Renders a section for each cause in each directory, and one for the retired backups there.
pub(super) fn render_overdue(overdue: &[OverdueBackup]) -> Vec<String> {
    let mut sections = Vec::new();
    for (directory, servers) in group_by_key(overdue.iter().map(|row| (&row.directory, row))) {
        for (cause, servers) in group_by_key(servers.iter().map(|&row| (row.cause, row))) {
            sections.push(render_cause(directory, cause, &servers));
        }
        let retired: BTreeSet<&String> = servers.iter().flat_map(|row| &row.retired).collect();
        if !retired.is_empty() {
            sections.push(render_retired(directory, &retired));
        }
    }
    sections
}

fn render_cause(directory: &Path, cause: OverdueCause, servers: &[&OverdueBackup]) -> String {
    let directory = directory.display();
    let ids: BTreeSet<&String> = servers.iter().flat_map(|row| &row.server).collect();
    let subject = if ids.is_empty() {
        "backup".to_owned()
    } else {
        format!("backup of {}", ids_with_noun(&Vec::from_iter(ids)))
    };
    let statement = match cause {
        OverdueCause::NoBackup => format!(
            "There is no {subject} in {directory}. Backups that are unreadable, empty, dated in the \
             future or of a removed server do not count."
        ),
        OverdueCause::OldBackup => format!(
            "The latest {subject} in {directory} is too old, so the backup job has stopped. Read \
             its log. If a server is no longer a member, or its chain was renamed, move its old \
             backups to another directory."
        ),
        OverdueCause::OldContent => format!(
            "The latest {subject} in {directory} is recent, but its unsafe head is too old. Check \
             that the job copies op-conductor's present --raft.storage.dir on a host that is not \
             retired, and run `status` there. If the cluster produces no blocks on purpose, add \
             --allow-standby."
        ),
    };
    let details = servers
        .iter()
        .filter_map(|row| Some((row.server.as_deref()?, describe_latest(row)?)));
    paragraph(&statement) + &detail_lines(details)
}

/// Returns the time that is too old, and the backup that has it.
fn describe_latest(overdue: &OverdueBackup) -> Option<String> {
    let name = overdue.backup.as_ref()?;
    let (subject, time) = match overdue.cause {
        OverdueCause::OldContent => ("has a head from", overdue.head_time?),
        OverdueCause::NoBackup | OverdueCause::OldBackup => ("is from", overdue.latest?),
    };
    let time = time.strftime("%Y-%m-%d %H:%M:%S UTC");
    Some(match &overdue.network {
        Some(network) => format!("{name} (network {network}) {subject} {time}"),
        None => format!("{name} {subject} {time}"),
    })
}

fn render_retired(directory: &Path, names: &BTreeSet<&String>) -> String {
    let mut text = paragraph(
        "These backups are of a former address, or of another cluster or network than the one with \
         the latest blocks. If their hosts are retired, disable the backup timers there. In that \
         case, or if the chain was renamed, move these backups to another directory:",
    );
    for name in names {
        text += &format!("  {}\n", one_line(&shell_quote_path(&directory.join(name))));
    }
    text
}
