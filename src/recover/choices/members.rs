//! Determines the members and the initial leader of the recovered cluster.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use crate::cluster::{ClusterSpec, SpecError, SpecErrors, check_id, find_member_id};
use crate::raft::{Configuration, LogId, Server, Suffrage, Term};
use crate::recover::Error;
use crate::recover::classification::source_server::SourceServer;
use crate::recover::inputs::input::Input;

/// The members of the recovered cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Members {
    /// An explicit list of all members.
    List(Configuration),
    /// The source server's latest configuration, with these changes.
    Changed(MemberChanges),
}

/// Changes to the members of a configuration.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct MemberChanges {
    /// The id and the new address of each member that moves.
    pub set: Vec<(String, String)>,
    /// The id and the address of each new voter.
    pub add: Vec<(String, String)>,
    /// The ids of the members to remove.
    pub remove: Vec<String>,
    /// The ids of all nonvoters. With `None`, each member keeps its suffrage.
    pub nonvoters: Option<Vec<String>>,
}

impl Members {
    /// Returns the configuration of the recovered cluster. `old_members` is `None` if they are unknown.
    pub(crate) fn resolve(
        &self,
        old_members: Option<&Configuration>,
    ) -> Result<Configuration, Error> {
        match self {
            Members::List(members) => Ok(members.clone()),
            Members::Changed(changes) => {
                let old_members = old_members.ok_or(Error::NoConfiguration)?;
                changes
                    .with_resolved_ids(old_members)
                    .apply(old_members.clone())
            }
        }
    }
}

impl MemberChanges {
    /// Returns the changes with every id of an existing member spelled as in `members`.
    fn with_resolved_ids(&self, members: &Configuration) -> MemberChanges {
        let mut changes = self.clone();
        let moved_ids = changes.set.iter_mut().map(|(id, _)| id);
        let nonvoter_ids = changes.nonvoters.iter_mut().flatten();
        for id in moved_ids.chain(&mut changes.remove).chain(nonvoter_ids) {
            *id = resolve_id(id, members).to_owned();
        }
        changes
    }

    /// Removes, moves and adds members, in this order, and then sets their suffrage.
    fn apply(&self, mut members: Configuration) -> Result<Configuration, Error> {
        self.check_changed_ids(&members)?;

        members
            .servers
            .retain(|server| !self.remove.contains(&server.id));
        for server in &mut members.servers {
            if let Some((_, address)) = self.set.iter().find(|(id, _)| *id == server.id) {
                Arc::make_mut(server).address.clone_from(address);
            }
        }
        for (id, address) in &self.add {
            members.servers.push(Arc::new(Server {
                suffrage: Suffrage::Voter,
                id: id.clone(),
                address: address.clone(),
            }));
        }
        if let Some(nonvoters) = &self.nonvoters {
            set_nonvoters(&mut members, nonvoters)?;
        }
        Ok(members)
    }

    /// Checks that each server that is moved or removed is named only once, and is a member.
    fn check_changed_ids(&self, members: &Configuration) -> Result<(), Error> {
        let changed_ids: Vec<&String> = self
            .set
            .iter()
            .map(|(id, _)| id)
            .chain(&self.remove)
            .collect();
        let mut seen = HashSet::new();
        for &id in &changed_ids {
            if !seen.insert(id) {
                return Err(Error::ChangedTwice { id: id.clone() });
            }
        }
        for id in changed_ids {
            require_member(id, members)?;
        }
        Ok(())
    }
}

/// Makes the listed members nonvoters, and all other members voters.
fn set_nonvoters(members: &mut Configuration, nonvoters: &[String]) -> Result<(), Error> {
    for id in nonvoters {
        require_member(id, members)?;
    }
    for server in &mut members.servers {
        let suffrage = if nonvoters.contains(&server.id) {
            Suffrage::Nonvoter
        } else {
            Suffrage::Voter
        };
        Arc::make_mut(server).suffrage = suffrage;
    }
    Ok(())
}

/// Returns the id of the member that the user's `typed_id` refers to, or `typed_id` itself if there
/// is none.
fn resolve_id<'a>(typed_id: &'a str, members: &'a Configuration) -> &'a str {
    let ids = members.servers.iter().map(|server| server.id.as_str());
    find_member_id(typed_id, ids).unwrap_or(typed_id)
}

fn require_member(id: &str, members: &Configuration) -> Result<(), Error> {
    if members.server(id).is_some() {
        return Ok(());
    }
    Err(Error::UnknownMember {
        id: id.to_owned(),
        known: members
            .servers
            .iter()
            .map(|server| server.id.clone())
            .collect(),
    })
}

/// Chooses the initial leader, validates the members, and returns the cluster to plan for.
pub(crate) fn build_cluster_spec(
    members: &Configuration,
    requested_leader: Option<&str>,
    ready_voters: &[&str],
    source: &SourceServer<'_>,
    inputs: &[Input],
    term: Term,
) -> Result<ClusterSpec, Error> {
    let leader = choose_leader(members, requested_leader, ready_voters, source, inputs)?;
    let spec = ClusterSpec::from_members(members, leader, term).map_err(Error::Members)?;

    // Even an outdated configuration shows that the cluster has run with an id or an address.
    let old_members = source.facts().members().unwrap_or_default();
    let errors = validate_new_ids_and_addresses(members, &spec, &old_members);
    if !errors.is_empty() {
        return Err(Error::Members(SpecErrors(errors)));
    }
    Ok(spec)
}

/// Returns the requested leader. The default is the source server or, if that will not be a voter,
/// the best surviving voter. If there are `ready_voters`, whose clients can start sequencing, it is
/// one of those.
fn choose_leader<'a>(
    members: &'a Configuration,
    requested: Option<&'a str>,
    ready_voters: &[&'a str],
    source: &SourceServer<'a>,
    inputs: &[Input],
) -> Result<&'a str, Error> {
    if let Some(requested) = requested {
        let leader = resolve_id(requested, members);
        require_member(leader, members)?;
        return Ok(leader);
    }
    let mut candidates = ready_voters.to_vec();
    if candidates.is_empty() {
        candidates.extend(members.voters().map(|voter| voter.id.as_str()));
    }
    if candidates.contains(&source.id()) {
        return Ok(source.id());
    }
    best_surviving_voter(&candidates, inputs)
        .or(ready_voters.first().copied())
        .ok_or_else(|| Error::InitialLeaderRequired {
            source_id: source.id().to_owned(),
        })
}

/// The sort key of candidates for the initial leader. The greatest wins, and earlier fields take
/// precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct LeaderPreference<'a> {
    is_intact: bool,
    last_log_id: Option<LogId>,
    /// The tie-breaker, which makes the result independent of the order of the members.
    lowest_id: Reverse<&'a str>,
}

/// Returns the best voter that has an input: an intact one if possible, and then the one with the
/// most up-to-date log.
fn best_surviving_voter<'a>(voters: &[&'a str], inputs: &[Input]) -> Option<&'a str> {
    let mut candidates = Vec::new();
    for &voter in voters {
        for input in inputs.iter().filter(|input| input.facts.id == voter) {
            candidates.push(LeaderPreference {
                is_intact: input.facts.is_intact(),
                last_log_id: input.facts.last,
                lowest_id: Reverse(voter),
            });
        }
    }
    let Reverse(id) = candidates.into_iter().max()?.lowest_id;
    Some(id)
}

/// Returns an error for each new id that is invalid, and for each new address that other members
/// cannot reach.
///
/// An unreachable address that the cluster already had is only a warning, which a safety check
/// reports.
fn validate_new_ids_and_addresses(
    members: &Configuration,
    spec: &ClusterSpec,
    old_members: &Configuration,
) -> Vec<SpecError> {
    let mut errors = Vec::new();
    for (position, server) in (1..).zip(&members.servers) {
        if old_members.server(&server.id).is_none()
            && let Err(error) = check_id(&server.id)
        {
            errors.push(SpecError::Id {
                position,
                item: server.id.clone(),
                error,
            });
        }
    }
    for error in spec.reachability_errors() {
        if let SpecError::UnreachableAddress { item: address, .. } = &error
            && old_members
                .servers
                .iter()
                .any(|server| server.address == *address)
        {
            continue;
        }
        errors.push(error);
    }
    errors
}
