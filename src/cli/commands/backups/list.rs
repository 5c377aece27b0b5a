//! `backups list`, which shows the backups in a directory.

use std::path::{Path, PathBuf};

use clap::Args;
use jiff::Timestamp;

use super::BackupsFormat;
use super::directories::{Directories, DirectoryResult, refuse_single_backup};
use super::max_age::{MaxAgeOptions, OVERDUE_SUMMARY, render_overdue, report_overdue};
use super::metrics::render_list_metrics;
use crate::backup::{Catalog, CatalogEntry, OverdueBackup};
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
    /// Directory that contains the backups. Several directories are listed separately
    #[arg(value_name = "DIR", required = true)]
    backup_dir: Vec<PathBuf>,

    #[command(flatten)]
    max_age: MaxAgeOptions,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = BackupsFormat::Text)]
    format: BackupsFormat,
}

/// The backups in one directory, and what is wrong with them.
struct Listing {
    catalog: Catalog,
    overdue: Vec<OverdueBackup>,
    /// Whether a subdirectory has a later backup.
    is_superseded: bool,
    /// The rendered warnings.
    warnings: Vec<String>,
}

impl ListOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        if let [directory] = self.backup_dir.as_slice() {
            let listing = self.list(directory)?;
            match self.format {
                BackupsFormat::Text => print(&render_list(&listing))?,
                BackupsFormat::Json => print_json(&listing.to_json())?,
                BackupsFormat::Prometheus => print(&render_list_metrics(&[&listing.catalog], &[]))?,
            }
            return Ok(listing.verdict());
        }

        let listings = Directories::run(&self.backup_dir, |directory| self.list(directory));
        match self.format {
            BackupsFormat::Text => print(&listings.render_text(render_list))?,
            BackupsFormat::Json => print_json(&listings.to_json(Listing::to_json))?,
            BackupsFormat::Prometheus => {
                let catalogs = listings.completed().map(|listing| &listing.catalog);
                print(&render_list_metrics(
                    &Vec::from_iter(catalogs),
                    &listings.failed(),
                ))?;
            }
        }
        Ok(listings.verdict())
    }

    /// Reads one directory, and prints the problems for which the output has no place.
    fn list(&self, directory: &Path) -> Result<Listing, Failure> {
        let catalog = Catalog::read(directory)?;
        if catalog.entries.is_empty() {
            refuse_single_backup(directory)?;
        }
        for backup in &catalog.entries {
            if let Some(problem) = &backup.info.problem {
                error_if_quiet(format_args!(
                    "warning: {} is unreadable: {problem}",
                    backup.path.display()
                ));
            }
        }
        let overdue = self.max_age.find_overdue(&catalog);
        if self.format == BackupsFormat::Prometheus {
            report_overdue(&overdue);
        }
        let mut warnings = render_warnings(&catalog);
        let subdir_hint = nested_backups::hint(directory);
        warnings.extend(subdir_hint.iter().map(|hint| format!("warning: {hint}\n")));
        Ok(Listing {
            is_superseded: subdir_hint.is_some(),
            warnings,
            catalog,
            overdue,
        })
    }
}

impl Listing {
    fn to_json(&self) -> BackupListOutput<'_> {
        let mut output = BackupListOutput::new(&self.catalog, &self.overdue);
        if self.is_superseded {
            output.latest = None;
        }
        output
    }
}

impl DirectoryResult for Listing {
    fn verdict(&self) -> Verdict {
        if self.overdue.is_empty() {
            Verdict::Passed
        } else {
            Verdict::Failed
        }
    }

    fn result_word(&self) -> ResultWord {
        if !self.overdue.is_empty() {
            ResultWord::Failed
        } else if self.warnings.is_empty() {
            ResultWord::Ok
        } else {
            ResultWord::Warning
        }
    }
}

/// Renders a warning for each backup that `restore` treats specially, and for a directory that does
/// not hold the backups of one cluster.
fn render_warnings(catalog: &Catalog) -> Vec<String> {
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
    let networks = Vec::from_iter(catalog.networks());
    if networks.len() > 1 {
        warnings.push(paragraph(&format!(
            "warning: these backups name different networks: {}. If the chain was renamed, \
             check the name in cluster.json on every host",
            networks.join(", ")
        )));
    }
    warnings
}

/// Renders the overdue servers, the table of backups, and the warnings.
fn render_list(listing: &Listing) -> String {
    let Listing {
        catalog,
        overdue,
        warnings,
        ..
    } = listing;
    let backups = &catalog.entries;
    let mut summary = format!(
        "{} in {}",
        pluralize(backups.len() as u64, "backup", "backups"),
        catalog.directory.display()
    );
    if !overdue.is_empty() {
        summary = format!("{OVERDUE_SUMMARY}. {summary}");
    } else if !warnings.is_empty() {
        summary += ", ";
        summary += &pluralize(warnings.len() as u64, "warning", "warnings");
    }

    let mut sections = vec![result_line(listing.result_word(), &summary)];
    sections.extend(render_overdue(overdue));
    if !backups.is_empty() {
        sections.push(render_table(catalog));
    }
    if !warnings.is_empty() {
        sections.push(warnings.concat());
    }
    sections.join("\n")
}

/// Renders a row for each backup. The table has a column for the network if any backup names one.
fn render_table(catalog: &Catalog) -> String {
    let has_networks = !catalog.networks().is_empty();
    let mut header = vec!["NAME", "AGE", "SERVERS", "HEAD", "DATA"];
    if has_networks {
        header.push("NETWORK");
    }
    let now = Timestamp::now();
    let mut rows = Vec::new();
    for backup in &catalog.entries {
        let mut row = backup_row(backup, now);
        if has_networks {
            row.push(or_dash(backup.info.network.as_ref()));
        }
        rows.push(row);
    }
    narrow_table(&header, rows)
}

/// Returns the table row of a backup. The unsafe head is the highest one among its servers.
fn backup_row(entry: &CatalogEntry, now: Timestamp) -> Vec<String> {
    let backup = &entry.info;
    let unsafe_heads = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.unsafe_head.as_ref());
    let server_count = match entry.configuration() {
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
