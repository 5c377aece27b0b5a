//! Checks a running cluster through RPC, without checking any state files.

use std::path::Path;

use super::Options;
use crate::cli::commands::status::{self, Answer};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::github::CiFormat;
use crate::cli::render::json;
use crate::cli::render::output::{print, print_json};
use crate::host::{ConductorProcess, Processes};
use crate::status::{Limits, RpcAddress};
use crate::verify::Report;

/// Checks the cluster of the op-conductor at `url`, and prints the result.
pub(super) fn check_url(options: &Options, url: &RpcAddress) -> Result<Verdict, Failure> {
    if let Some(flag) = options.state_file_flag() {
        let error = anyhow::anyhow!("{flag} checks state files, so it cannot be used with a URL");
        return Err(Failure::new(error).hint(format!("give a state directory, or remove {flag}")));
    }

    let cluster = status::elsewhere(url, Limits::default())
        .map_err(|error| Failure::new(anyhow::anyhow!("{url}: {error}")))?;
    status::write_reports(&cluster, options.junit.as_deref(), options.html.as_deref())?;
    if options.format.get() == CiFormat::Github {
        status::print_for_github(&cluster)?;
        return Ok(cluster.verdict);
    }
    print_clusters(options, &[cluster])
}

/// Checks the clusters of this host's `conductors`, and prints the result.
pub(super) fn check_local_conductors(
    options: &Options,
    conductors: &[ConductorProcess],
    processes: &Processes,
) -> Result<Verdict, Failure> {
    print_clusters(options, &query_clusters(conductors, processes))
}

/// Queries the cluster of each of the `conductors`. The cluster in the worst condition comes first.
pub(super) fn query_clusters(
    conductors: &[ConductorProcess],
    processes: &Processes,
) -> Vec<Answer> {
    status::here(conductors, processes.own_netns_id(), Limits::default())
}

/// Prints the status of the `clusters`, and returns the verdict of the first, which is the worst.
fn print_clusters(options: &Options, clusters: &[Answer]) -> Result<Verdict, Failure> {
    let verdict = clusters
        .first()
        .map_or(Verdict::Inconclusive, |cluster| cluster.verdict);
    if options.format.get() == CiFormat::Json {
        let empty_report = Report::from_findings(Vec::new());
        let plan = RenderedPlan::without_steps("No state files were checked. See `live`.");
        print_json(&json::verify_output(
            Path::new(""),
            &empty_report,
            None,
            0,
            &plan,
            &status::json(clusters),
            verdict,
        ))?;
    } else if clusters.is_empty() {
        print(
            "No op-conductor was found on this host. To check state files, run:\n  \
             op-conductor-init verify DIR\n",
        )?;
    } else {
        print(&status::text(clusters, true))?;
    }
    Ok(verdict)
}
