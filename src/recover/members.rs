//! Members of the recovered cluster.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use super::Error;
use super::input::Input;
use super::source_server::Base;
use crate::cluster::{ClusterSpec, SpecError, SpecErrors, check_id, member_meant};
use crate::raft::{Configuration, Server, Suffrage, Term};

/// Members of the recovered cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Members {
    /// These.
    List(Configuration),
    /// Those of the base's latest configuration, with changes.
    Changed(MemberChanges),
}

/// Changes to the members of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct MemberChanges {
    /// Other addresses: id and address.
    pub set: Vec<(String, String)>,
    /// New voters: id and address.
    pub add: Vec<(String, String)>,
    /// Ids of the members to remove.
    pub remove: Vec<String>,
    /// Ids of all nonvoters; `None` leaves each member's suffrage as it is.
    pub nonvoters: Option<Vec<String>>,
}

impl Members {
    /// The members after the recovery.
    pub(super) fn after(&self, base: &Base<'_>) -> Result<Configuration, Error> {
        match self {
            Members::List(members) => Ok(members.clone()),
            Members::Changed(changes) => {
                changes.apply(base.input.facts.members().ok_or(Error::NoConfiguration)?)
            }
        }
    }
}

impl MemberChanges {
    fn apply(&self, mut members: Configuration) -> Result<Configuration, Error> {
        let ids: Vec<String> = members
            .servers
            .iter()
            .map(|server| server.id.clone())
            .collect();
        let meant = |id: &String| {
            member_meant(id, ids.iter().map(String::as_str))
                .unwrap_or(id)
                .to_owned()
        };
        let set: Vec<(String, &String)> = self
            .set
            .iter()
            .map(|(id, address)| (meant(id), address))
            .collect();
        let remove: Vec<String> = self.remove.iter().map(meant).collect();
        let mut seen = HashSet::new();
        let mut changed = set.iter().map(|(id, _)| id).chain(&remove);
        if let Some(id) = changed.find(|id| !seen.insert(*id)) {
            return Err(Error::ChangedTwice { id: id.clone() });
        }
        if let Some(id) = set
            .iter()
            .map(|(id, _)| id)
            .chain(&remove)
            .find(|id| !ids.contains(id))
        {
            return Err(unknown(id, &members));
        }
        members
            .servers
            .retain(|server| !remove.contains(&server.id));
        for server in &mut members.servers {
            let new = set.iter().find(|(id, _)| *id == server.id);
            new.into_iter()
                .for_each(|(_, address)| Arc::make_mut(server).address.clone_from(address));
        }
        for (id, address) in &self.add {
            let (id, address) = (id.clone(), address.clone());
            members.servers.push(Arc::new(Server {
                suffrage: Suffrage::Voter,
                id,
                address,
            }));
        }
        if let Some(nonvoters) = &self.nonvoters {
            let nonvoters: Vec<String> = nonvoters.iter().map(meant).collect();
            if let Some(id) = nonvoters.iter().find(|id| members.server(id).is_none()) {
                return Err(unknown(id, &members));
            }
            for server in &mut members.servers {
                let votes = !nonvoters.contains(&server.id);
                Arc::make_mut(server).suffrage = if votes {
                    Suffrage::Voter
                } else {
                    Suffrage::Nonvoter
                };
            }
        }
        Ok(members)
    }
}

fn unknown(id: &str, members: &Configuration) -> Error {
    let known = members
        .servers
        .iter()
        .map(|server| server.id.clone())
        .collect();
    Error::UnknownMember {
        id: id.to_owned(),
        known,
    }
}

/// The voter that has most of what is left, undamaged before damaged; none when no voter's state is
/// here.
fn first_voter<'a>(members: &'a Configuration, inputs: &[Input]) -> Option<&'a str> {
    let most = |id: &str| {
        let own = inputs.iter().filter(|input| input.facts.id == id);
        own.map(|input| (input.facts.damage.is_empty(), input.facts.rank()))
            .max()
    };
    let here = members
        .voters()
        .filter_map(|voter| Some((most(&voter.id)?, voter.id.as_str())));
    // Of equal ones the first id, whatever the order of the members.
    here.max_by_key(|(most, id)| (*most, Reverse(*id)))
        .map(|(_, id)| id)
}

/// The cluster that is planned. Without a named leader it is the base's server, or another one that
/// is here when that won't be a voter. New addresses must be some at which the members reach each
/// other.
pub(super) fn cluster(
    members: &Configuration,
    leader: Option<&str>,
    base: &Base<'_>,
    inputs: &[Input],
    term: Term,
) -> Result<ClusterSpec, Error> {
    let own = base.input.facts.id.as_str();
    let ids = || members.servers.iter().map(|server| server.id.as_str());
    let leader = match leader.map(|leader| member_meant(leader, ids()).unwrap_or(leader)) {
        Some(leader) if members.server(leader).is_none() => return Err(unknown(leader, members)),
        Some(leader) => leader,
        None if members.voters().any(|voter| voter.id == own) => own,
        None => first_voter(members, inputs).ok_or_else(|| Error::NoLeader {
            base: own.to_owned(),
        })?,
    };
    let spec = ClusterSpec::from_members(members, leader, term).map_err(Error::Members)?;
    // Addresses that were there before are reported by a guard.
    let before = base.input.facts.members().unwrap_or_default();
    let added = (1..)
        .zip(&members.servers)
        .filter(|(_, server)| before.server(&server.id).is_none());
    let bad_id = |(position, server): (usize, &Arc<Server>)| {
        let error = check_id(&server.id).err()?;
        Some(SpecError::Id {
            position,
            item: server.id.clone(),
            error,
        })
    };
    let mut errors: Vec<SpecError> = added.filter_map(bad_id).collect();
    let is_new = |error: &SpecError| match error {
        SpecError::Unreached { item, .. } => {
            !before.servers.iter().any(|server| server.address == *item)
        }
        _ => true,
    };
    errors.extend(spec.unreached().into_iter().filter(is_new));
    if errors.is_empty() {
        Ok(spec)
    } else {
        Err(Error::Members(SpecErrors(errors)))
    }
}
