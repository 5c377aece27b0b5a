//! Reads the file of `verify --expect`, which is a list of members or a recovery plan.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::input_file::read_text;
use super::members_file;
use crate::cli::failure::Failure;
use crate::cluster::{MembersFile, are_different_networks};
use crate::raft::Server;
use crate::recover::{self, PlanFile};
use crate::report::Finding;
use crate::verify::{Report, compare_members};

const FLAG: &str = "--expect";
const MAX_FILE_LEN: u64 = 64 << 20;

/// The state that `verify --expect` compares a cluster with.
pub(crate) enum ExpectedCluster {
    Members(ExpectedMembers),
    /// A recovery plan that every server should have applied.
    Plan(Box<PlanFile>),
}

/// A file that lists the members that a cluster should have.
pub(crate) struct ExpectedMembers {
    file: MembersFile,
    path: PathBuf,
    /// The value of `--network`.
    network: Option<String>,
}

impl ExpectedMembers {
    /// Fails if any verified server records another network than `--network`. The members cannot show
    /// that, because chains can have the same ids and addresses.
    fn refuse_other_network(&self, report: &Report) -> Result<(), Failure> {
        if let Some(requested) = &self.network
            && let Some(recorded) = report
                .server_networks
                .iter()
                .find(|name| are_different_networks(Some(name), Some(requested)))
        {
            let error =
                anyhow!("this state belongs to the network {recorded:?}, not to {requested:?}");
            return Err(Failure::refused(error).hint(
                "check the path and --network. If the chain was renamed, change the name in \
                 cluster.json",
            ));
        }
        Ok(())
    }

    /// Returns the expected members of the running cluster that has the servers `ids`.
    ///
    /// `listed_network` is the cluster's name in the file of `--members`. Without `--network`, it
    /// selects the network if this file has that name too.
    pub(crate) fn servers(
        &self,
        listed_network: Option<&str>,
        ids: &[&str],
    ) -> Result<Vec<Server>, Failure> {
        let known_network = listed_network.filter(|name| self.file.has_network(name));
        let list = self
            .file
            .select_list(self.network.as_deref().or(known_network), ids)
            .map_err(|error| members_file::to_failure(FLAG, &self.path, error))?;
        Ok(list
            .servers
            .iter()
            .map(|server| Server::clone(server))
            .collect())
    }
}

impl ExpectedCluster {
    /// Reads a file, and detects from its content which kind it is. `network` is the value of
    /// `--network`.
    pub(crate) fn read(path: &Path, network: Option<&str>) -> Result<ExpectedCluster, Failure> {
        let text = read_text(FLAG, path, MAX_FILE_LEN)?;
        if PlanFile::is_plan(text.as_bytes()) {
            if network.is_some() {
                let error = anyhow!("--network cannot be used with a recovery plan in {FLAG}");
                return Err(Failure::new(error).hint("remove --network"));
            }
            let plan = PlanFile::decode(text.as_bytes())
                .map_err(|reason| Failure::new(anyhow!("{FLAG}: {}: {reason}", path.display())))?;
            return Ok(ExpectedCluster::Plan(Box::new(plan)));
        }
        let file = MembersFile::parse(&text)
            .map_err(|error| members_file::to_failure(FLAG, path, error))?;
        if network.is_some() {
            file.list_of_network(network)
                .map_err(|error| members_file::to_failure(FLAG, path, error))?;
        }
        Ok(ExpectedCluster::Members(ExpectedMembers {
            file,
            path: path.to_owned(),
            network: network.map(str::to_owned),
        }))
    }

    /// Returns a finding for each way in which the verified servers differ from the expectation.
    pub(crate) fn compare(&self, report: &Report) -> Result<Vec<Finding>, Failure> {
        match self {
            ExpectedCluster::Members(members) => {
                members.refuse_other_network(report)?;
                compare_members(&members.file, members.network.as_deref(), &report.nodes)
                    .map_err(|error| members_file::to_failure(FLAG, &members.path, error))
            }
            ExpectedCluster::Plan(plan) => {
                recover::compare_with_plan(plan, &report.nodes).map_err(Failure::new)
            }
        }
    }
}
