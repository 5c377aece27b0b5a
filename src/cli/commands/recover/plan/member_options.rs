//! The flags of `recover plan` that set the members of the recovered cluster.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::anyhow;

use crate::cli::args::node_pairs::NodePairs;
use crate::cli::args::{members_file, values};
use crate::cli::failure::Failure;
use crate::cluster::{
    MemberList, MembersError, MembersFile, check_address, check_new_id, common_network,
    list_order_errors,
};
use crate::raft::{Configuration, Server, Suffrage};
use crate::recover::{Input, MemberChanges, Members};

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Members")]
pub(super) struct MemberOptions {
    /// Server that wins the first election [default: the source server, or another surviving
    /// voter]
    #[arg(long, value_name = "ID")]
    initial_leader: Option<String>,

    /// Change the address of a member. Repeatable
    #[arg(long, value_name = "ID=HOST:PORT", value_parser = parse_member, value_delimiter = ',')]
    set: Vec<(String, String)>,

    /// Add a voter. Repeatable
    #[arg(long, value_name = "ID=HOST:PORT", value_parser = parse_new_member, value_delimiter = ',')]
    add: Vec<(String, String)>,

    /// Remove a member. Repeatable
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    remove: Vec<String>,

    /// Ids of the nonvoters; all other members become voters [default: none with --nodes, those of
    /// the file with --members, and otherwise the stored ones]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    nonvoters: Option<Vec<String>>,

    /// All members, as comma-separated ID=HOST:PORT pairs
    #[arg(long, value_name = "LIST", conflicts_with_all = ["set", "add", "remove", "members"], value_delimiter = ',')]
    nodes: Option<Vec<String>>,

    /// Comma-separated server ids in the order of --nodes, if that flag lists only addresses
    #[arg(long, value_name = "LIST", requires = "nodes", conflicts_with_all = ["set", "add", "remove", "members"], value_delimiter = ',')]
    server_ids: Option<Vec<String>>,

    /// File that lists all members: cluster.json, op-conductor-ops' config.toml, Raft's
    /// peers.json, or the response of conductor_clusterMembership. The op-nodes of a config.toml are
    /// checked as with --op-nodes, but get no --rpc-header
    #[arg(long, value_name = "FILE", conflicts_with_all = ["set", "add", "remove"])]
    members: Option<PathBuf>,

    /// Network to use if --members or --op-nodes lists several. The recovered state gets this name
    /// [default: the network that the inputs name, or that contains their servers]
    #[arg(long, value_name = "NAME", requires = "network_file")]
    network: Option<String>,
}

impl MemberOptions {
    pub(super) fn initial_leader(&self) -> Option<&str> {
        self.initial_leader.as_deref()
    }

    pub(super) fn network(&self) -> Option<&str> {
        self.network.as_deref()
    }

    /// Returns the path and the content of `--members`. Call this only once, because the file can be
    /// a pipe.
    pub(super) fn read_file(&self) -> Result<Option<(&Path, MembersFile)>, Failure> {
        let Some(path) = &self.members else {
            return Ok(None);
        };
        Ok(Some((path, members_file::read("--members", path)?)))
    }

    /// Returns the complete member list if the flags give one, and otherwise the changes to the
    /// stored members.
    pub(super) fn choose_members(
        &self,
        file: Option<&(&Path, MembersFile)>,
        inputs: &[Input],
    ) -> Result<Members, Failure> {
        // An empty value means that all members are voters, as in `generate`.
        let mut nonvoters = self.nonvoters.clone();
        if let Some(ids) = &mut nonvoters {
            ids.retain(|id| !id.is_empty());
        }
        let mut servers = if let Some(nodes) = &self.nodes {
            let voters = voters_from_flags(nodes, self.server_ids.as_deref())?;
            check_new_ids(&voters, inputs)?;
            voters
        } else if let Some((path, file)) = file {
            let list = self
                .select_network(file, inputs)
                .and_then(MemberList::with_valid_addresses)
                .map_err(|error| members_file::to_failure("--members", path, error))?;
            list.servers.clone()
        } else {
            return Ok(Members::Changed(MemberChanges {
                set: self.set.clone(),
                add: self.add.clone(),
                remove: self.remove.clone(),
                nonvoters,
            }));
        };

        if let Some(ids) = &nonvoters {
            members_file::make_nonvoters(&mut servers, ids.iter().map(String::as_str))?;
        }
        Ok(Members::List(Configuration { servers }))
    }

    /// Returns the members of `--network`, or by default of the network that the inputs name or
    /// that contains their servers. Their Raft addresses are not validated.
    pub(super) fn select_network<'a>(
        &self,
        file: &'a MembersFile,
        inputs: &[Input],
    ) -> Result<&'a MemberList, MembersError> {
        let input_ids: Vec<&str> = inputs.iter().map(|input| input.facts.id.as_str()).collect();
        if let Some(network) = &self.network {
            return file.find_list_of_network(Some(network));
        }
        // Several networks can have the same ids. The recorded name is only a label, so a list
        // with that name must also have one of the servers.
        if let Some(recorded) = common_network(inputs.iter().flat_map(|input| &input.network))
            && let Ok(list) = file.find_list_of_network(Some(&recorded))
            && list
                .servers
                .iter()
                .any(|server| input_ids.contains(&server.id.as_str()))
        {
            return Ok(list);
        }
        file.find_list_of(&input_ids)
    }
}

/// Returns the servers of `--nodes` and `--server-ids` as voters.
fn voters_from_flags(
    nodes: &[String],
    ids: Option<&[String]>,
) -> Result<Vec<Arc<Server>>, Failure> {
    let id_list = ids.map(|ids| ids.join(","));
    if let Some(pairs) = NodePairs::parse(&nodes.join(","), id_list.as_deref())? {
        return voters_from_lists(&pairs.ids, &pairs.addresses);
    }
    let members = Configuration {
        servers: voters_from_lists(ids.unwrap_or_default(), nodes)?,
    };
    match list_order_errors(&members).first() {
        Some(error) => Err(Failure::new(anyhow!("--nodes: {error}"))),
        None => Ok(members.servers),
    }
}

/// Checks the ids that no input knows, as `--add` does.
fn check_new_ids(servers: &[Arc<Server>], inputs: &[Input]) -> Result<(), Failure> {
    for id in servers.iter().map(|server| &server.id) {
        if let Err(error) = check_new_id(id)
            && !inputs.iter().any(|input| knows_server(input, id))
        {
            return Err(Failure::new(anyhow!("--nodes: the id {id:?} {error}")));
        }
    }
    Ok(())
}

fn knows_server(input: &Input, id: &str) -> bool {
    input.facts.id == id
        || input
            .facts
            .members()
            .is_some_and(|members| members.server(id).is_some())
}

/// Returns a voter for each id and the address at the same position.
fn voters_from_lists(ids: &[String], addresses: &[String]) -> Result<Vec<Arc<Server>>, Failure> {
    if ids.len() != addresses.len() {
        return Err(Failure::new(anyhow!(
            "--nodes: expected {} addresses (one for each of --server-ids), found {}",
            ids.len(),
            addresses.len()
        )));
    }
    let voters = ids.iter().zip(addresses).map(|(id, address)| Server {
        suffrage: Suffrage::Voter,
        id: id.trim().to_owned(),
        address: address.trim().to_owned(),
    });
    Ok(voters.map(Arc::new).collect())
}

/// Parses `ID=HOST:PORT`, and checks the address.
fn parse_member(text: &str) -> Result<(String, String), String> {
    let (id, address) = values::parse_pair(text, "ID=HOST:PORT")?;
    check_address(&address).map_err(|error| format!("the address {address:?} {error}"))?;
    Ok((id, address))
}

/// Parses `ID=HOST:PORT`, and checks that the id is valid for a new member.
fn parse_new_member(text: &str) -> Result<(String, String), String> {
    let (id, address) = parse_member(text)?;
    check_new_id(&id).map_err(|error| format!("the id {id:?} {error}"))?;
    Ok((id, address))
}
