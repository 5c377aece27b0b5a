//! Runs `member list`.

use anyhow::anyhow;
use clap::{Args, ValueEnum};

use super::{ClusterOptions, ops_config, text, to_failure};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::member::ListOutput;
use crate::cli::render::output::{notice, print, print_json};
use crate::member::{NO_LEADER_HINT, check_tls, execution};
use crate::rpc::CERTIFICATE_HINT;
use crate::status::cluster_view::ClusterView;
use crate::status::observe::{ConfirmedUrls, Connection};

/// The name of the network in a draft, unless a members file gives one.
const DEFAULT_NETWORK: &str = "default";

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ListFormat {
    /// Human-readable text
    Text,
    /// JSON, for scripts
    Json,
    /// A draft of the config.toml of op-conductor-ops
    Toml,
}

#[derive(Debug, Args)]
pub(super) struct ListOptions {
    #[command(flatten)]
    cluster: ClusterOptions,

    /// Output format
    #[arg(long, value_name = "FORMAT", value_enum, default_value_t = ListFormat::Text)]
    format: ListFormat,
}

impl ListOptions {
    pub(super) fn run(&self) -> Result<Verdict, Failure> {
        let targets = self.cluster.rpc.resolve()?;
        let mut connection = Connection::new(targets.cluster, self.cluster.timeouts());
        let observations = connection.observe(None).map_err(to_failure)?;
        let report = execution::list(&observations);
        if report.members.is_empty() {
            check_tls(&ClusterView::new(&observations))
                .map_err(|obstacle| Failure::new(obstacle).hint(CERTIFICATE_HINT))?;
            let error = anyhow!("no op-conductor has reported the members");
            return Err(Failure::new(error).hint(NO_LEADER_HINT));
        }
        match self.format {
            ListFormat::Text => print(&text::render_members(&report))?,
            ListFormat::Json => print_json(&ListOutput::new(&report))?,
            ListFormat::Toml => {
                let servers = connection.confirm_urls(&observations);
                self.print_draft(&targets.name, &servers)?;
            }
        }
        let view = ClusterView::new(&observations);
        if view.responding_leader().is_some() {
            return Ok(Verdict::Passed);
        }
        let cause = match view.unmanaged_leader() {
            Some(_) => "the leader is unmanaged and was not asked",
            None => "no leader responds",
        };
        notice(format_args!(
            "note: {cause}, so this list may be out of date"
        ));
        Ok(Verdict::Inconclusive)
    }

    fn print_draft(&self, cluster_name: &str, servers: &[ConfirmedUrls]) -> Result<(), Failure> {
        let network = if self.cluster.rpc.selector.members.is_some() {
            cluster_name
        } else {
            DEFAULT_NETWORK
        };
        print(&ops_config::render(network, servers))?;
        if servers
            .iter()
            .filter(|urls| !urls.is_unmanaged)
            .any(|urls| urls.conductor.is_none() || urls.op_node.is_none())
        {
            notice("note: some URLs are not confirmed. Fill in the lines that are comments");
        }
        Ok(())
    }
}
