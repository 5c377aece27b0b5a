//! Builds the specification of the cluster from the flags of `generate` and the `--members` file.

use std::path::Path;

use anyhow::anyhow;

use super::Options;
use crate::cli::args::members_file;
use crate::cli::args::node_pairs::NodePairs;
use crate::cli::args::op_nodes::{ListedOpNode, listed_op_nodes};
use crate::cli::failure::{Failure, Message};
use crate::clients::ClientAddress;
use crate::cluster::{
    ClusterSettings, ClusterSpec, Election, MembersFile, SpecErrors, SpecField, SpecText,
};
use crate::raft::{Configuration, Term};
use crate::text::split_list;

const MEMBERS_FLAG: &str = "--members";

/// Everything that specifies a cluster, apart from its members.
struct MergedSettings<'a> {
    initial_leader: &'a str,
    initial_term: Term,
    election: Election,
    network: Option<&'a str>,
}

/// The input that lists the ids and the addresses of the members.
#[derive(Clone, Copy)]
pub(super) enum MemberSource<'a> {
    /// `--nodes` has `ID=HOST:PORT` pairs.
    Pairs,
    /// `--server-ids` has the ids, and `--nodes` has the addresses.
    Lists,
    /// The file of `--members` has both.
    File(&'a Path),
}

impl Options {
    /// Returns the cluster to generate, and the op-nodes that the `--members` file lists. Flags
    /// override the values in that file.
    pub(super) fn read_cluster(&self) -> Result<(ClusterSpec, Vec<ClientAddress>), Failure> {
        let Some(path) = &self.members else {
            let spec = self.spec_from_flags(&self.merge_settings(&ClusterSettings::default())?)?;
            return Ok((spec, Vec::new()));
        };

        let file = members_file::read(MEMBERS_FLAG, path)?;
        let file_settings = file
            .settings()
            .map_err(|error| members_file::to_failure(MEMBERS_FLAG, path, error))?;
        let settings = self.merge_settings(&file_settings)?;
        let spec = if self.nodes.is_some() {
            self.spec_from_flags(&settings)?
        } else {
            self.spec_from_file(&file, path, &settings)?
        };

        // A server that --nodes leaves out can still have the latest blocks.
        let servers = match file.find_list_of_network(self.network.as_deref().map(str::trim)) {
            Ok(list) => &list.servers,
            Err(_) => &spec.configuration().servers,
        };
        let op_nodes = listed_op_nodes(&file, path, servers)
            .iter()
            .map(ListedOpNode::to_unrequested_address)
            .collect();
        Ok((spec, op_nodes))
    }

    /// Takes each setting from its flag, or else from the file, or else from its default.
    fn merge_settings<'a>(
        &'a self,
        file: &'a ClusterSettings,
    ) -> Result<MergedSettings<'a>, Failure> {
        let Some(initial_leader) = self.initial_leader.as_deref().or(file.leader.as_deref()) else {
            let path = self.members.clone().unwrap_or_default();
            let error = anyhow!(
                "{MEMBERS_FLAG}: {}: the file does not specify an initial leader",
                path.display()
            );
            return Err(Failure::new(error).hint("add --initial-leader ID"));
        };
        Ok(MergedSettings {
            initial_leader,
            initial_term: self
                .initial_term
                .map(Term)
                .or(file.initial_term)
                .unwrap_or(Term(1)),
            election: self.election.or(file.election).unwrap_or(Election::Named),
            network: self.network.as_deref().or(file.network.as_deref()),
        })
    }

    /// Returns the cluster whose members are given by `--nodes` and `--server-ids`.
    fn spec_from_flags(&self, settings: &MergedSettings<'_>) -> Result<ClusterSpec, Failure> {
        let nodes = self.nodes.as_deref().unwrap_or_default();
        let ids = self.server_ids.as_deref().unwrap_or_default();
        let text = SpecText {
            nonvoters: self.nonvoters.as_deref().unwrap_or_default(),
            initial_term: settings.initial_term.0,
            network: settings.network,
            election: settings.election,
            ..SpecText::new(nodes, ids, settings.initial_leader)
        };
        parse_spec(&text)
    }

    /// Returns the cluster whose members are listed in `file`, which was read from `path`.
    fn spec_from_file(
        &self,
        file: &MembersFile,
        path: &Path,
        settings: &MergedSettings<'_>,
    ) -> Result<ClusterSpec, Failure> {
        let list = file
            .list_of_network(self.network.as_deref().map(str::trim))
            .map_err(|error| members_file::to_failure(MEMBERS_FLAG, path, error))?;
        let mut servers = list.servers.clone();

        // --nonvoters replaces the suffrage of every server in the file.
        if let Some(nonvoters) = &self.nonvoters {
            let ids = split_list(nonvoters)
                .into_iter()
                .filter(|id| !id.is_empty());
            members_file::make_nonvoters(&mut servers, ids)?;
        }

        let spec = ClusterSpec::from_user_members(
            &Configuration { servers },
            settings.initial_leader,
            settings.initial_term,
        )
        .map_err(|errors| spec_failure(&errors, MemberSource::File(path)))?;
        Ok(spec
            .with_election(settings.election)
            .with_network(settings.network.or(list.network.as_deref())))
    }
}

/// Parses the flags that describe a cluster. `--nodes` can have pairs or only addresses.
pub(crate) fn parse_spec(text: &SpecText<'_>) -> Result<ClusterSpec, Failure> {
    let server_ids = Some(text.server_ids).filter(|ids| !ids.is_empty());
    let Some(pairs) = NodePairs::parse(text.nodes, server_ids)? else {
        return ClusterSpec::parse(text)
            .map_err(|errors| spec_failure(&errors, MemberSource::Lists));
    };
    let lists = SpecText {
        nodes: &pairs.addresses.join(","),
        server_ids: &pairs.ids.join(","),
        ..*text
    };
    ClusterSpec::parse_paired(&lists).map_err(|errors| spec_failure(&errors, MemberSource::Pairs))
}

/// Returns a failure with one line per error, which names the responsible flag or file.
pub(super) fn spec_failure(errors: &SpecErrors, source: MemberSource<'_>) -> Failure {
    let mut lines = Vec::new();
    for error in &errors.0 {
        let origin = match (error.field(), source) {
            (SpecField::Nodes | SpecField::ServerIds, MemberSource::File(path)) => {
                format!("{MEMBERS_FLAG}: {}", path.display())
            }
            (SpecField::ServerIds, MemberSource::Pairs) => SpecField::Nodes.to_string(),
            (field, _) => field.to_string(),
        };
        lines.push(format!("{origin}: {error}"));
    }
    Failure::new(Message::from_errors(lines))
}
