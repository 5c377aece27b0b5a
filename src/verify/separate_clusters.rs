//! Decides whether several paths hold one cluster, or several that must be verified separately.
//!
//! Paths belong together if their servers have a common member and do not name different networks.
//! They also belong together if one has the directory of a member that the other lacks. That
//! directory may hold the state of another cluster by mistake, and only a comparison reports it.
//!
//! Two other mistakes would pass if each part were verified alone, so these parts stay together:
//!
//! - Servers that are each their only member, unless they name different networks. Every host of a
//!   cluster may have been bootstrapped.
//! - Several paths that lack a member, and one more path with a part of another cluster. That host may
//!   have the wrong volume.

use std::collections::HashSet;
use std::path::Path;

use crate::cluster::{are_different_networks, common_network, have_common_member};
use crate::raft::Configuration;
use crate::state::{CheckLevel, Node, ServerDirs, StateDir, member_ids, read_server_networks};

/// The servers in one or more inputs.
struct Group {
    /// The positions of the inputs.
    positions: Vec<usize>,
    /// The names of the servers' directories.
    ids: HashSet<String>,
    /// The distinct configurations of the servers.
    configurations: Vec<Configuration>,
    network: Option<String>,
}

/// Returns the positions of the `inputs` of each cluster, in ascending order. An input consists of
/// the paths that one argument stands for.
///
/// If an input has no state, there is one group, whose verification reports that.
pub(crate) fn group_by_cluster(inputs: &[Vec<&Path>]) -> Vec<Vec<usize>> {
    let together = vec![Vec::from_iter(0..inputs.len())];
    if inputs.len() < 2 {
        return together;
    }
    let dirs: Option<Vec<_>> = inputs.iter().map(|paths| find_dirs(paths)).collect();
    let Some(dirs) = dirs.filter(|dirs| !are_members_of_first(dirs)) else {
        return together;
    };

    let groups = dirs.iter().enumerate();
    let groups = groups.map(|(position, dirs)| Group::read(position, dirs));
    let groups = merge_related(groups.collect(), Group::is_same_cluster);
    let groups = merge_related(groups, Group::completes);
    let groups = merge_related(groups, Group::may_be_split_from);
    let known = groups
        .iter()
        .filter(|group| !group.configurations.is_empty());
    if known.count() < 2 {
        return together;
    }
    let mut positions: Vec<_> = groups.into_iter().map(|group| group.positions).collect();
    positions.sort();
    positions
}

fn find_dirs(paths: &[&Path]) -> Option<Vec<StateDir>> {
    let mut dirs = Vec::new();
    for path in paths {
        dirs.extend_from_slice(ServerDirs::find(path).ok()?.dirs());
    }
    Some(dirs)
}

/// Returns whether each directory is that of another member of the first server's cluster. This
/// settles the usual case without reading every log an additional time.
fn are_members_of_first(inputs: &[Vec<StateDir>]) -> bool {
    let mut dirs = inputs.iter().flatten().peekable();
    let Some(first) = dirs.peek() else {
        return true;
    };
    let mut unseen: HashSet<String> = member_ids(first.path()).into_iter().collect();
    dirs.all(|dir| unseen.remove(dir.id()))
}

/// Merges groups until no two of them are related.
fn merge_related(groups: Vec<Group>, are_related: fn(&Group, &Group) -> bool) -> Vec<Group> {
    let mut merged: Vec<Group> = Vec::new();
    for mut group in groups {
        while let Some(position) = merged.iter().position(|other| are_related(other, &group)) {
            group.absorb(merged.remove(position));
        }
        merged.push(group);
    }
    merged
}

impl Group {
    /// Reads the servers of one input. Verification reports those that are unreadable.
    fn read(position: usize, dirs: &[StateDir]) -> Group {
        let nodes: Vec<Node> = dirs
            .iter()
            .filter_map(|dir| Node::load(dir, CheckLevel::Content).ok())
            .collect();
        let members = nodes.iter().filter_map(Node::members);
        let mut configurations: Vec<_> = members
            .map(|latest| Configuration::clone(&latest.configuration))
            .collect();
        configurations.dedup();
        Group {
            positions: vec![position],
            ids: dirs.iter().map(|dir| dir.id().to_owned()).collect(),
            configurations,
            network: common_network(read_server_networks(&nodes).iter().flatten()),
        }
    }

    fn is_same_cluster(&self, other: &Group) -> bool {
        if self.has_other_name_than(other) {
            return false;
        }
        self.configurations.iter().any(|own| {
            let mut others = other.configurations.iter();
            others.any(|others| have_common_member(own, others))
        })
    }

    /// Returns whether either group has the directory of a member that the other lacks, and no id is
    /// in both.
    fn completes(&self, other: &Group) -> bool {
        self.ids.is_disjoint(&other.ids) && (self.lists_any(other) || other.lists_any(self))
    }

    fn has_other_name_than(&self, other: &Group) -> bool {
        are_different_networks(self.network.as_deref(), other.network.as_deref())
    }

    /// Returns whether the two groups may be one cluster with a mistake that the module's header lists.
    fn may_be_split_from(&self, other: &Group) -> bool {
        let are_solitary = self.is_solitary() && other.is_solitary();
        let is_one_path_stray = (self.positions.len() == 1) != (other.positions.len() == 1);
        (are_solitary && !self.has_other_name_than(other))
            || (is_one_path_stray && self.lacks_member() && other.lacks_member())
    }

    /// Returns whether each server is its own only member.
    fn is_solitary(&self) -> bool {
        let mut configurations = self.configurations.iter();
        !self.configurations.is_empty() && configurations.all(|own| own.servers.len() == 1)
    }

    fn lacks_member(&self) -> bool {
        let mut members = self.configurations.iter().flat_map(|own| &own.servers);
        members.any(|member| !self.ids.contains(&member.id))
    }

    /// Returns whether a directory of `other` is named after a member of this group.
    fn lists_any(&self, other: &Group) -> bool {
        let mut members = self.configurations.iter().flat_map(|own| &own.servers);
        members.any(|member| other.ids.contains(&member.id))
    }

    fn absorb(&mut self, other: Group) {
        self.positions.extend(other.positions);
        self.positions.sort_unstable();
        self.ids.extend(other.ids);
        self.configurations.extend(other.configurations);
        self.network = self.network.take().or(other.network);
    }
}
