//! The cluster that the flags name, or a file of members, or both.

use std::sync::Arc;

use anyhow::anyhow;

use super::{Options, failure_of, spec_failure};
use crate::cli::args::members_file;
use crate::cli::failure::Failure;
use crate::cluster::{ClusterSpec, Described, Election, SpecText};
use crate::raft::{Configuration, Suffrage, Term};
use crate::report::items;

const MEMBERS: &str = "--members";

impl Options {
    /// The cluster to generate. Flags override the file.
    pub(crate) fn spec(&self) -> Result<ClusterSpec, Failure> {
        let path = self.members.as_deref().unwrap_or("".as_ref());
        let of_file = |error| members_file::failure(MEMBERS, path, error);
        let file = self
            .members
            .as_ref()
            .map(|path| members_file::read(MEMBERS, path))
            .transpose()?;
        let described = file.as_ref().map_or(Ok(Described::default()), |file| {
            file.described().map_err(of_file)
        })?;
        let Some(leader) = self
            .initial_leader
            .as_deref()
            .or(described.leader.as_deref())
        else {
            let error = anyhow!(
                "{MEMBERS}: {}: the file does not specify an initial leader",
                path.display()
            );
            return Err(Failure::unable(error).hint("add --initial-leader ID"));
        };
        let term = self
            .initial_term
            .map(Term)
            .or(described.initial_term)
            .unwrap_or(Term(1));
        let election = self
            .election
            .or(described.election)
            .unwrap_or(Election::Named);
        let network = self.network.as_deref().or(described.network.as_deref());
        let Some(file) = file.filter(|_| self.server_ids.is_none()) else {
            let lists = [&self.nodes, &self.server_ids, &self.nonvoters];
            let [nodes, ids, nonvoters] = lists.map(|list| list.as_deref().unwrap_or_default());
            let text = SpecText {
                nonvoters,
                initial_term: term.0,
                network,
                election,
                ..SpecText::new(nodes, ids, leader)
            };
            return ClusterSpec::parse(&text).map_err(|errors| spec_failure(&errors));
        };
        let list = file
            .list_of_network(self.network.as_deref().map(str::trim))
            .map_err(of_file)?;
        let mut servers = list.servers.clone();
        if let Some(nonvoters) = &self.nonvoters {
            servers
                .iter_mut()
                .for_each(|server| Arc::make_mut(server).suffrage = Suffrage::Voter);
            members_file::make_nonvoters(
                &mut servers,
                items(nonvoters).into_iter().filter(|id| !id.is_empty()),
            )?;
        }
        let spec = ClusterSpec::from_typed_members(&Configuration { servers }, leader, term);
        let spec = spec.map_err(|errors| failure_of(&errors, Some(path)))?;
        Ok(spec
            .with_election(election)
            .with_network(network.or(list.network.as_deref())))
    }
}
