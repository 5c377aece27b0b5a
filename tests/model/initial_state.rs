//! Converts the state that a [`Plan`] writes into the servers of the model.

use op_conductor_init::cluster::{ClusterSpec, Election, SpecText};
use op_conductor_init::plan::{NodePlan, Plan};
use op_conductor_init::raft::{self, Log, LogType, Suffrage, codec};

use crate::server::Server;
use crate::types::{
    Configuration, Entry, EntryKind, Index, ServerId, ServerSet, Snapshot, Term, UnsafeHead, Vote,
};

/// Returns the servers that `generate` writes for `count` voters, with initial term 1 and unsafe
/// head 1. Server 0 is the initial leader.
pub(crate) fn generated_servers(count: u8, election: Election) -> Vec<Server> {
    let addresses = (0..count).map(server_address).collect::<Vec<_>>().join(",");
    let names = (0..count).map(server_name).collect::<Vec<_>>().join(",");
    let mut text = SpecText::new(&addresses, &names, "n0");
    text.initial_term = 1;
    text.election = election;

    let spec = ClusterSpec::parse(&text).unwrap();
    let plan = Plan::new(&spec).with_payload(&[1]);
    plan.nodes()
        .map(|server_plan| start_server(&server_plan, Snapshot::default()))
        .collect()
}

/// Returns the servers that `recover` writes for `voters`, with a snapshot of `head` at the given
/// index and term.
pub(crate) fn recovered_servers(
    voters: ServerSet,
    initial_leader: ServerId,
    index: Index,
    term: Term,
    head: UnsafeHead,
) -> Vec<Server> {
    let members: raft::Configuration = voters
        .ids()
        .map(|id| raft::Server {
            suffrage: Suffrage::Voter,
            id: server_name(id),
            address: server_address(id),
        })
        .collect();
    let spec = ClusterSpec::from_members(
        &members,
        &server_name(initial_leader),
        raft::Term(term.into()),
    )
    .unwrap();
    let payload = [head];
    let plan = Plan::recovered(&spec, raft::Index(index.into()), &payload).unwrap();

    let planned = plan.snapshot().unwrap();
    let snapshot = Snapshot {
        index: to_u8(planned.meta.index.0),
        term: to_u8(planned.meta.term.0),
        configuration: convert_configuration(&planned.meta.configuration),
        head: planned.state[0],
    };
    plan.nodes()
        .map(|server_plan| start_server(&server_plan, snapshot))
        .collect()
}

/// Starts a server from its planned stable store and log, and from `snapshot`.
fn start_server(plan: &NodePlan<'_>, snapshot: Snapshot) -> Server {
    let stable = plan.stable_state();
    let term = compress_term(stable.current_term.unwrap());
    let vote = match (stable.last_vote_term, stable.last_vote_cand) {
        (Some(term), Some(address)) => Some(Vote {
            term: compress_term(term),
            candidate: parse_address(&address),
        }),
        _ => None,
    };
    let log = plan.entries.iter().map(convert_entry).collect();
    Server::start(parse_name(&plan.server.id), term, vote, snapshot, log)
}

/// Converts a planned entry. The first byte of a command represents its unsafe head.
fn convert_entry(log: &Log<'_>) -> Entry {
    let data = log.data.as_deref().unwrap_or_default();
    let kind = match log.kind {
        LogType::Noop => EntryKind::Noop,
        LogType::Command => EntryKind::Command(data[0]),
        LogType::Configuration => {
            let configuration = codec::decode_configuration(data).unwrap();
            EntryKind::Configuration(convert_configuration(&configuration))
        }
        other => panic!("a plan has an entry of type {other}"),
    };
    Entry::new(to_u8(log.index.0), to_u8(log.term.0), kind)
}

/// Converts a list of servers into the sets of members and voters.
fn convert_configuration(configuration: &raft::Configuration) -> Configuration {
    let mut converted = Configuration::default();
    for member in &configuration.servers {
        converted.members = converted.members.with(parse_name(&member.id));
    }
    for voter in configuration.voters() {
        converted.voters = converted.voters.with(parse_name(&voter.id));
    }
    converted
}

/// Fits a term into a byte. `generate` skips about a thousand terms, which the model does not use.
fn compress_term(raft::Term(term): raft::Term) -> Term {
    to_u8(if term > 1000 { term - 990 } else { term })
}

fn to_u8(number: u64) -> u8 {
    u8::try_from(number).unwrap()
}

fn server_name(id: ServerId) -> String {
    format!("n{id}")
}

fn server_address(id: ServerId) -> String {
    format!("n{id}.example:50050")
}

/// Returns the id in a name made by [`server_name`].
fn parse_name(name: &str) -> ServerId {
    name.strip_prefix('n').unwrap().parse().unwrap()
}

/// Returns the id in an address made by [`server_address`].
fn parse_address(address: &[u8]) -> ServerId {
    let address = std::str::from_utf8(address).unwrap();
    parse_name(address.split('.').next().unwrap())
}
