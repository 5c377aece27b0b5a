//! `backups list`, which shows the backups in a directory.

use std::path::PathBuf;

use anyhow::anyhow;
use clap::Args;
use jiff::Timestamp;

use super::BackupsFormat;
use super::max_age::{MaxAgeOptions, OVERDUE_SUMMARY, render_overdue, report_overdue};
use super::metrics::render_list_metrics;
use crate::backup::{Backup, Catalog, CatalogEntry, OverdueBackup};
use crate::cli::args::nested_backups;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::backups::BackupListOutput;
use crate::cli::render::output::{error_if_quiet, print, print_json};
use crate::cli::render::text::{
    ResultWord, format_age, format_bytes, head_lower_bound, head_or_none, narrow_table, or_dash,
    paragraph, pluralize, result_line,
};

/// List the backups in a directory
///
/// The command reads only the manifests, and does not verify the backups. The SERVERS column shows
/// how many of the cluster's members a backup contains. HEAD is the unsafe head, and DATA is the
/// size before compression. If a log has an unknown format, HEAD is only a lower bound.
#[derive(Debug, Args)]
pub(super) struct ListOptions {
    /// Directory that contains the backups
    #[arg(value_name = "DIR")]
    backup_dir: PathBuf,

    #[command(flatten)]
    max_age: MaxAgeOptions,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = BackupsFormat::Text)]
    format: BackupsFormat,
}

impl ListOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        let catalog = Catalog::read(&self.backup_dir)?;
        if catalog.entries.is_empty() && Backup::open(&self.backup_dir).is_ok() {
            let error = anyhow!(
                "{} is a single backup, not a directory of backups",
                self.backup_dir.display()
            );
            return Err(Failure::new(error)
                .hint("pass its parent directory, or check this backup with `backups verify`"));
        }
        for backup in &catalog.entries {
            if let Some(problem) = &backup.info.problem {
                error_if_quiet(format_args!(
                    "warning: {} is unreadable: {problem}",
                    backup.info.name
                ));
            }
        }
        let overdue = self.max_age.find_overdue(&catalog);
        match self.format {
            BackupsFormat::Text => print(&render_list(&catalog, &overdue))?,
            BackupsFormat::Json => print_json(&BackupListOutput::new(&catalog, &overdue))?,
            BackupsFormat::Prometheus => {
                report_overdue(&overdue);
                print(&render_list_metrics(&catalog))?;
            }
        }
        if overdue.is_empty() {
            Ok(Verdict::Passed)
        } else {
            Ok(Verdict::Failed)
        }
    }
}

/// Renders the `overdue` servers, the table of backups, and a warning for each backup that `restore`
/// treats specially.
fn render_list(catalog: &Catalog, overdue: &[OverdueBackup]) -> String {
    let backups = &catalog.entries;
    let mut warnings = Vec::new();
    for backup in backups {
        let problem = if let Some(problem) = &backup.info.problem {
            format!("is unreadable: {problem}")
        } else if backup.is_empty(None) {
            "was made of empty state, without any block".to_owned()
        } else if backup.is_from_future {
            "is dated in the future, so it is sorted by its unsafe head".to_owned()
        } else {
            continue;
        };
        warnings.push(paragraph(&format!(
            "warning: {} {problem}",
            backup.info.name
        )));
    }
    if let Some(hint) = nested_backups::hint(&catalog.directory) {
        warnings.push(format!("warning: {hint}\n"));
    }
    let cluster_count = catalog.clusters().len();
    if cluster_count > 1 {
        let consequence = match catalog.latest() {
            Ok(_) => "other commands read only the cluster with the latest blocks",
            Err(_) => {
                "the latest backup may be of a retired one, so other commands refuse to choose"
            }
        };
        warnings.push(paragraph(&format!(
            "warning: these backups belong to {cluster_count} clusters, and {consequence}. Give \
             each cluster a directory of its own"
        )));
    }

    let summary = format!(
        "{} in {}",
        pluralize(backups.len() as u64, "backup", "backups"),
        catalog.directory.display()
    );
    let result = if !overdue.is_empty() {
        result_line(ResultWord::Failed, &format!("{OVERDUE_SUMMARY}. {summary}"))
    } else if warnings.is_empty() {
        result_line(ResultWord::Ok, &summary)
    } else {
        result_line(
            ResultWord::Warning,
            &format!(
                "{summary}, {}",
                pluralize(warnings.len() as u64, "warning", "warnings")
            ),
        )
    };

    let mut sections = vec![result];
    sections.extend(render_overdue(overdue));
    if !backups.is_empty() {
        let now = Timestamp::now();
        let rows = backups.iter().map(|backup| backup_row(backup, now));
        sections.push(narrow_table(
            &["NAME", "AGE", "SERVERS", "HEAD", "DATA"],
            rows,
        ));
    }
    if !warnings.is_empty() {
        sections.push(warnings.concat());
    }
    sections.join("\n")
}

/// Returns the table row of a backup. The unsafe head is the highest one among its servers.
fn backup_row(entry: &CatalogEntry, now: Timestamp) -> Vec<String> {
    let backup = &entry.info;
    let unsafe_heads = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.unsafe_head.as_ref());
    let configurations = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref());
    let latest_configuration = configurations.max_by_key(|configuration| configuration.index);
    let server_count = match latest_configuration {
        Some(configuration) => format!("{}/{}", backup.nodes.len(), configuration.servers.len()),
        None if backup.nodes.is_empty() => "-".to_owned(),
        None => backup.nodes.len().to_string(),
    };
    let head = if backup.nodes.is_empty() {
        "-".to_owned()
    } else if !entry.unknown_head_ids.is_empty() {
        head_lower_bound(unsafe_heads.map(|head| head.number).max())
    } else {
        head_or_none(unsafe_heads.map(|head| head.number).max())
    };
    vec![
        backup.name.clone(),
        or_dash(
            backup
                .created
                .map(|created| format_age(now.duration_since(created).as_secs())),
        ),
        server_count,
        head,
        or_dash(backup.size.map(format_bytes)),
    ]
}
