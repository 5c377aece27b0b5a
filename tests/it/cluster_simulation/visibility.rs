//! What `status` can see of a world. This follows from the world and the access alone, and never
//! from what the program says that it has not checked.

use super::access::{Access, AccessFault, View};
use crate::common::simulated_cluster::{Liveness, Member, NODE_PROXY_METHODS, Process, World};

/// The methods without which a response does not tell an op-conductor's place in its cluster.
const IDENTITY_METHODS: [&str; 3] = [
    "conductor_leader",
    "conductor_leaderWithID",
    "conductor_clusterMembership",
];

impl Access {
    /// Returns whether every address is right and leads to its process, whose gateway passes on at
    /// least the methods that decide the state.
    pub(super) fn is_reliable(&self) -> bool {
        self.misdirected.is_empty()
            && !matches!(
                self.fault,
                Some(AccessFault::Outage | AccessFault::RandomFilter)
            )
    }

    /// Returns whether the program can query every op-conductor and every node.
    pub(super) fn is_complete(&self) -> bool {
        self.view == View::MembersFile && self.is_reliable()
    }

    /// Returns whether the only URL can lead to a server that has formed a cluster of its own.
    /// Nothing that this server reports points to the first cluster.
    pub(super) fn may_show_other_cluster(&self, world: &World) -> bool {
        let entry_count = if self.fault == Some(AccessFault::LoadBalancer) {
            self.servers.len()
        } else {
            1
        };
        let mut entries = self.servers[..entry_count].iter();
        self.view == View::OneUrl
            && entries.any(|&server| world.servers[server].conductor.cluster != Some(0))
    }

    /// Returns whether the program has an address at which its requests reach `process`.
    pub(super) fn leads_to(&self, world: &World, process: Process) -> bool {
        let Some(gateway) = self.gateways.get(&process) else {
            return false;
        };
        if gateway.outage.is_some() || self.misdirected.contains(&process) {
            return false;
        }
        match process {
            Process::Node(_) => self.view == View::MembersFile,
            // The address is derived from the membership that the only URL returns.
            Process::Conductor(server)
                if self.view == View::OneUrl && server != self.servers[0] =>
            {
                self.conductor_responds(world, self.servers[0])
                    && world.clusters[0]
                        .member(server)
                        .is_some_and(Member::has_right_address)
            }
            Process::Conductor(_) => true,
            Process::Client(_) => false,
        }
    }

    pub(super) fn blocks(&self, process: Process, method: &str) -> bool {
        let gateway = self.gateways.get(&process);
        gateway.is_some_and(|gateway| gateway.blocked_methods.contains(&method))
    }

    /// Returns whether `process` responds to a call of `method` from the program.
    pub(super) fn can_call(&self, world: &World, process: Process, method: &str) -> bool {
        self.leads_to(world, process)
            && world.liveness(process) == Liveness::Running
            && !self.blocks(process, method)
    }

    /// Returns whether a server's op-conductor tells the program its role and its cluster.
    pub(super) fn conductor_responds(&self, world: &World, server: usize) -> bool {
        let mut methods = IDENTITY_METHODS.iter();
        methods.all(|method| self.can_call(world, Process::Conductor(server), method))
    }

    /// Returns whether the responses of a leader can be matched with its id. With an override, it
    /// does not name itself, so its address must.
    pub(super) fn can_identify(&self, world: &World, leader: usize) -> bool {
        !world.servers[leader].conductor.has_override
            || !matches!(self.view, View::ForwardedPorts | View::PathGateway)
    }

    /// Returns whether a server's op-conductor passes `method` on. A follower returns only errors.
    pub(super) fn forwards(&self, world: &World, server: usize, method: &str) -> bool {
        self.conductor_responds(world, server)
            && world.servers[server].conductor.has_proxy
            && !self.blocks(Process::Conductor(server), method)
    }

    /// Returns whether a server's node answers `method`, directly or through its op-conductor.
    pub(super) fn can_query_node(&self, world: &World, server: usize, method: &str) -> bool {
        // With a members file, the program need not look for a second way to a node.
        if self.view == View::MembersFile {
            return self.can_call(world, Process::Node(server), method);
        }
        NODE_PROXY_METHODS.contains(&method)
            && self.forwards(world, server, method)
            && world.claims_leadership(server)
            && world.liveness(Process::Node(server)) == Liveness::Running
    }

    pub(super) fn sees_head(&self, world: &World, server: usize) -> bool {
        self.can_query_node(world, server, "optimism_syncStatus") && !world.is_starting(server)
    }

    /// Returns the voters whose op-conductor responds as a member of the first cluster.
    pub(super) fn responding_voters(&self, world: &World) -> Vec<usize> {
        let mut voters = world.clusters[0].voters();
        voters.retain(|&server| {
            self.conductor_responds(world, server)
                && world.servers[server].conductor.cluster == Some(0)
        });
        voters
    }

    /// Returns the time by which the clock of the gateways is wrong.
    pub(super) fn clock_error_ms(&self) -> u64 {
        self.gateways[&Process::Node(0)]
            .clock_offset_seconds
            .unsigned_abs()
            * 1_000
    }

    /// Returns the servers that `text` names by an id, an address or a URL. The name of a server
    /// with a wrong URL also stands for the servers to which that URL leads.
    pub(super) fn servers_named_in(&self, world: &World, text: &str) -> Vec<usize> {
        let mut named = Vec::new();
        for (position, &index) in self.servers.iter().enumerate() {
            let server = &world.servers[index];
            let (old_host, _) = server.old_raft_address.split_once(':').unwrap();
            let authority = self.conductor_urls[position].split('/').nth(2).unwrap();
            let is_url_named = contains_word(text, authority)
                && (!text.contains("(URL ") || text.contains(&format!("(URL {})", position + 1)));
            let names = [&*server.id, &*server.host, old_host];
            if is_url_named || names.iter().any(|name| contains_word(text, name)) {
                named.push(index);
            }
        }

        let confused: Vec<usize> = self
            .misdirected
            .iter()
            .map(|process| process.server())
            .collect();
        if named.iter().any(|server| confused.contains(server)) {
            if self.fault == Some(AccessFault::LoadBalancer) {
                return self.servers.clone();
            }
            named.extend(confused);
        }
        named.sort_unstable();
        named.dedup();
        named
    }
}

/// Returns whether `word` occurs in `text` without a letter or a digit next to it.
fn contains_word(text: &str, word: &str) -> bool {
    text.match_indices(word).any(|(start, _)| {
        !text[..start].ends_with(char::is_alphanumeric)
            && !text[start + word.len()..].starts_with(char::is_alphanumeric)
    })
}
