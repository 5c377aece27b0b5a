//! A server of a cluster, and what it answers now.

use std::collections::BTreeSet;

use serde_json::Value;

use super::probe::ProbeError;
use crate::rpc::RpcAddress;
use crate::rpc::fixed_batches::BatchResponse;

/// A server as a configuration of raft names it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Listed {
    pub id: String,
    pub address: String,
    pub is_voter: bool,
}

impl Listed {
    /// Those of conductor_clusterMembership, or of `info`.
    pub(super) fn all(configuration: Option<&Value>) -> Vec<Listed> {
        let servers = configuration
            .and_then(|membership| membership.get("servers")?.as_array())
            .into_iter()
            .flatten();
        let server = |entry: &Value| {
            let text = |key| entry.get(key).and_then(Value::as_str).map(str::to_owned);
            let is_voter = entry
                .get("suffrage")
                .is_some_and(|suffrage| suffrage == 0 || suffrage == "voter");
            Some(Listed {
                id: text("id")?,
                address: text("addr").or_else(|| text("address"))?,
                is_voter,
            })
        };
        servers.filter_map(server).collect()
    }

    /// Host and port of its raft address.
    pub(super) fn place(&self) -> (&str, u16) {
        let (host, port) = self.address.rsplit_once(':').unwrap_or((&self.address, ""));
        (host, port.parse().unwrap_or_default())
    }
}

/// A server, and what it answers now.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub listed: Listed,
    /// Where its op-conductor should be asked.
    pub rpc: RpcAddress,
    /// Its op-conductor's answers; none without any.
    pub answer: Option<BatchResponse>,
    /// Those of its op-node and its client, by way of its op-conductor.
    pub passed: Option<BatchResponse>,
    /// Why an answer is missing.
    pub reason: Option<ProbeError>,
    /// Whether its machine refuses connections to raft: only that proves that it doesn't run.
    pub is_down: bool,
    /// What its op-conductor can't reach.
    pub lacks: Option<&'static str>,
    /// Whether it could take the lead, as far as that is known.
    pub could_lead: Option<bool>,
}

impl Member {
    /// The servers, of which some have a `known` RPC. Each other one is deployed like the first of
    /// these: its two ports have the same distance. An answer proves that, and silence proves
    /// nothing.
    pub(super) fn all(
        servers: &[Listed],
        known: impl Fn(&str) -> Option<RpcAddress>,
    ) -> Vec<Member> {
        let distance = servers
            .iter()
            .find_map(|listed| Some(known(&listed.id)?.port.wrapping_sub(listed.place().1)));
        let member = |listed: &Listed| {
            let (host, port) = listed.place();
            let rpc = known(&listed.id).unwrap_or_else(|| {
                RpcAddress::new(host, port.wrapping_add(distance.unwrap_or_default()))
            });
            let (answer, passed, reason, lacks, could_lead) = (None, None, None, None, None);
            Member {
                listed: listed.clone(),
                rpc,
                answer,
                passed,
                reason,
                is_down: false,
                lacks,
                could_lead,
            }
        };
        servers.iter().map(member).collect()
    }

    pub(crate) fn id(&self) -> &str {
        &self.listed.id
    }

    pub(crate) fn host(&self) -> &str {
        self.listed.place().0
    }

    pub(crate) fn is(&self, method: &str) -> Option<bool> {
        self.answer.as_ref()?.get_bool(method)
    }

    /// Whether it may run, though it doesn't answer.
    pub(crate) fn is_silent(&self) -> bool {
        self.answer.is_none() && !self.is_down
    }

    /// Takes what came back: whether its raft port is open, and its two answers. An answer counts
    /// if it has the same members: while one is added or removed, two answers may differ by
    /// that.
    pub(super) fn hear(
        &mut self,
        is_open: Option<bool>,
        answer: Result<BatchResponse, ProbeError>,
        passed: Result<BatchResponse, ProbeError>,
        members: &[Listed],
    ) {
        let is_ours = |answer: &BatchResponse| {
            let theirs = Listed::all(answer.get("conductor_clusterMembership"));
            let [one, other] = [&theirs, members].map(|all| {
                BTreeSet::from_iter(all.iter().map(|server| (&server.id, &server.address)))
            });
            let differing: BTreeSet<&String> = one
                .symmetric_difference(&other)
                .map(|(id, _)| *id)
                .collect();
            // A leader knows who it is.
            let is_other = answer.get_bool("conductor_leader") == Some(true)
                && answer.leader_id().is_some_and(|id| id != self.id());
            !theirs.is_empty() && differing.len() < 2 && !is_other
        };
        let answer = answer.and_then(|response| {
            if is_ours(&response) {
                Ok(response)
            } else {
                Err(ProbeError::WrongServer)
            }
        });
        let passed = if answer.is_ok() {
            passed
        } else {
            Err(ProbeError::WrongServer)
        };
        self.reason = answer.as_ref().err().or(passed.as_ref().err()).copied();
        (self.answer, self.passed) = (answer.ok(), passed.ok());
        self.is_down = self.answer.is_none() && is_open == Some(false);
        let lacks = |method| {
            self.passed
                .as_ref()
                .is_some_and(|passed| passed.has_backend_error(method))
        };
        self.lacks = match () {
            () if lacks("optimism_syncStatus") => Some("op-node"),
            () if lacks("eth_getBlockByNumber") => Some("execution client"),
            () => None,
        };
        let is_hindered = self.is_down
            || self.lacks.is_some()
            || ["conductor_paused", "conductor_stopped"]
                .iter()
                .any(|method| self.is(method) == Some(true));
        self.could_lead = match self.is("conductor_sequencerHealthy") {
            _ if is_hindered => Some(false),
            Some(true) => self.passed.is_some().then_some(true),
            is_healthy => is_healthy,
        };
    }
}
