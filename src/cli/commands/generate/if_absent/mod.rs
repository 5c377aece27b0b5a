//! `generate --if-absent`: the form for init containers, which run again at each start of their
//! pod.

use std::path::PathBuf;

use anyhow::anyhow;
use clap::Args;

use super::Options;
use crate::cli::args::secret::{
    Secret, {self},
};
use crate::cli::failure::Failure;
use crate::cli::render::json;
use crate::cli::render::output::notice;
use crate::cli::render::replacement_notices::report_recovery;
use crate::cli::render::text::{ResultWord, fields, paragraph, result_line};
use crate::cluster::{ClusterSpec, canonical_address, check_id};
use crate::durable::Root;
use crate::generate::{
    Join, Peers, Place, look_at_place, servers_beside, {self},
};
use crate::head::Endpoint;
use crate::raft::Configuration;
use crate::report::with_sources;
use crate::state::{
    Depth, Node, Servers, {self},
};

const ADD: &str = "conductor_addServerAsVoter";
/// Takes back what deploy/kubernetes/first-start.yaml has said.
const TAKE_BACK: &str = r#"kubectl patch configmap op-conductor-first-start --patch '{"data":{"first-start":"false"}}'"#;

#[derive(Debug, Args)]
#[command(next_help_heading = "Init containers")]
pub(crate) struct IfAbsentOptions {
    /// Generate the state of the server named by --only, unless that server already has state. The
    /// server's own valid state is kept. Corrupt state and the state of another server are
    /// refused
    #[arg(long, requires = "only", conflicts_with = "force")]
    pub(crate) if_absent: bool,

    /// RPC URL of another op-conductor in the cluster, or @FILE with one URL per line. If this
    /// server has no state and the cluster has a leader, nothing is generated, and the leader
    /// replicates its log to this server. Repeatable
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        requires = "if_absent"
    )]
    peer_rpc: Vec<Secret>,

    /// State directory of another server, or a parent of such directories. If that state has been
    /// used, this server's state is not generated. Repeatable
    #[arg(
        long,
        value_name = "DIR",
        value_delimiter = ',',
        requires = "if_absent"
    )]
    peer_state: Vec<PathBuf>,

    /// Confirm that the cluster has never run, so that --if-absent generates the server's state
    /// even if no other server responds. If the cluster has already run, this flag can cause
    /// the loss of blocks
    #[arg(long)]
    first_start: bool,
}

impl Options {
    /// Whether the server is to be generated. If not, the answer is printed.
    pub(crate) fn is_absent(&self, id: &str, spec: &ClusterSpec) -> Result<bool, Failure> {
        // It becomes a path.
        check_id(id).map_err(|error| Failure::unable(anyhow!("--only: {id:?} {error}")))?;
        let (flags, is_first_start) = (spec.configuration(), self.absent.first_start);
        let node = match self.place(id, spec)? {
            Place::Own { node, is_outdated } => {
                let sentences = kept(&node, flags, is_outdated, is_first_start);
                let word = if sentences.len() > 1 {
                    ResultWord::Warning
                } else {
                    ResultWord::Ok
                };
                return self.leave(id, "kept", Some(&node), None, word, &sentences);
            }
            Place::Waiting(node) => Some(node),
            Place::Free | Place::Unfinished => None,
        };
        match (self.decide(id, flags)?, node.as_deref()) {
            (Some(join), node) => {
                let is_ready = join.is_member && join.other_address.is_none();
                let word = if is_ready {
                    ResultWord::Ok
                } else {
                    ResultWord::Warning
                };
                self.leave(
                    id,
                    "empty",
                    node,
                    join.leader.as_deref(),
                    word,
                    &joining(&join, id, flags),
                )
            }
            (None, Some(Node { path, .. })) if is_first_start => {
                let error = anyhow!(
                    "{} contains empty databases, because op-conductor was started before `generate`",
                    path.display()
                );
                Err(Failure::refused(error)
                    .hint("move the directory elsewhere, then run this command again"))
            }
            (None, Some(node)) => {
                let first = format!(
                    "server {id} has an empty log, and waits for a leader to replicate to it. Nothing changed."
                );
                let add = format!(
                    "If server {id} is not a member yet, call {ADD} on the leader with its id and address."
                );
                self.leave(
                    id,
                    "waiting",
                    Some(node),
                    None,
                    ResultWord::Ok,
                    &[first, add],
                )
            }
            (None, None) if flags.server(id).is_some() => Ok(true),
            (None, None) => {
                let hint = format!(
                    "--server-ids must list all servers for the first start. To add a server to a running cluster, pass --peer-rpc URL, and call {ADD} on the leader"
                );
                Err(super::not_listed(id).hint(hint))
            }
        }
    }

    /// What is there, after a first generation that was interrupted is finished.
    fn place(&self, id: &str, spec: &ClusterSpec) -> Result<Place, generate::Error> {
        let place = look_at_place(id, spec, &self.output_dir)?;
        if !matches!(place, Place::Unfinished) || self.dry_run {
            return Ok(place);
        }
        let root = Root::open(&self.output_dir, self.owner.get(), self.lock_timeout.get())?;
        generate::settle(root, self.lock_timeout.get())?
            .iter()
            .for_each(report_recovery);
        look_at_place(id, spec, &self.output_dir)
    }

    /// What the other servers say, which are asked only now.
    fn decide(&self, id: &str, flags: &Configuration) -> Result<Option<Join>, Failure> {
        let IfAbsentOptions {
            peer_rpc,
            peer_state,
            first_start,
            ..
        } = &self.absent;
        let urls: Result<Vec<_>, _> = peer_rpc
            .iter()
            .map(|url| secret::lines("--peer-rpc", url.expose()))
            .collect();
        let endpoints: Result<Vec<_>, _> = urls?
            .iter()
            .flatten()
            .map(|url| Endpoint::new(url.trim(), []))
            .collect();
        let mut peers = Peers::ask(
            &endpoints.map_err(|error| Failure::unable(error).at("--peer-rpc"))?,
            !first_start,
        );
        peers.nodes = servers_beside(id, &self.output_dir)?;
        let read = |servers: Servers| {
            servers
                .dirs()
                .iter()
                .map(|dir| Node::look(dir, Depth::Content))
                .collect()
        };
        let is_nothing = |error: &state::Error| match error {
            state::Error::Io(error) => error.is_not_found(),
            error => matches!(error, state::Error::NoState { .. }),
        };
        for path in peer_state {
            match Servers::find(path).and_then::<Vec<Node>, _>(read) {
                Ok(nodes) => peers
                    .nodes
                    .extend(nodes.into_iter().filter(|node| node.id != id)),
                Err(error) if is_nothing(&error) => peers.without_state.push(with_sources(&error)),
                Err(error) => return Err(Failure::unable(error).at("--peer-state")),
            }
        }
        // With --peer-rpc or --peer-state there are other servers, even if the flags list only this
        // one.
        let is_alone = flags.servers.len() < 2 && peer_rpc.is_empty() && peer_state.is_empty();
        let join = peers.decide(id, flags, is_alone || *first_start)?;
        // A directory that was misspelt is no first start.
        let missing = peers.without_state.iter().filter(|_| join.is_none());
        missing.for_each(|error| notice(format_args!("note: --peer-state: {error}")));
        Ok(join)
    }

    /// Reports that nothing was generated. The first sentence is the result, and the others are
    /// advice.
    fn leave(
        &self,
        id: &str,
        outcome: &'static str,
        node: Option<&Node>,
        leader: Option<&str>,
        word: ResultWord,
        sentences: &[String],
    ) -> Result<bool, Failure> {
        let [result, advice @ ..] = sentences else {
            return Ok(false);
        };
        let path = self.output_dir.join(id);
        let mut text = result_line(word, result);
        if let Some(node) = node {
            text += "\n";
            text += &fields(&[
                ("Directory", path.display().to_string()),
                ("State", summary(node)),
            ]);
        }
        for sentence in advice {
            if sentence == TAKE_BACK {
                // A command is not wrapped, so that it can be pasted.
                text += &format!("  {sentence}\n");
            } else {
                text += "\n";
                text += &paragraph(sentence);
            }
        }
        self.format.print(
            || text,
            || json::absent(id, &path, outcome, node, leader, advice),
        )?;
        Ok(false)
    }
}

/// The server starts empty.
fn joining(
    Join {
        leader,
        source,
        is_member,
        other_address,
    }: &Join,
    id: &str,
    flags: &Configuration,
) -> [String; 2] {
    let known = match leader {
        Some(leader) => format!("{source} reports that server {leader} is the leader"),
        None => format!("the state in {source} shows that the cluster already exists"),
    };
    let address = flags
        .server(id)
        .map_or("<host:port>", |server| server.address.as_str());
    let add = format!("call {ADD} on the leader with the parameters {id:?}, {address:?}, 0");
    let next = match other_address {
        Some(found) => {
            format!(
                "The cluster knows server {id} by another address, {found}. To update the address, {add}."
            )
        }
        None if *is_member => {
            format!(
                "Server {id} is a member, so the leader will replicate its log as soon as op-conductor starts."
            )
        }
        None => format!("Server {id} is not a member. To add it, {add}."),
    };
    [
        format!("server {id} starts empty, without generated state, because {known}."),
        next,
    ]
}

/// The server has its own state.
fn kept(
    node: &Node,
    flags: &Configuration,
    is_outdated: bool,
    is_first_start: bool,
) -> Vec<String> {
    let (id, members) = (
        &node.id,
        node.members()
            .map(|at| at.configuration)
            .unwrap_or_default(),
    );
    let mut sentences = vec![format!(
        "server {id} already has Raft state. Nothing changed."
    )];
    if is_first_start && node.has_run() {
        let still = "--first-start is still set, although the cluster has already run. Unset it as soon as all servers are running. Otherwise a server that loses its disk could be generated again, and blocks could be lost. On Kubernetes, run:";
        sentences.extend([still, TAKE_BACK].map(str::to_owned));
    }
    match (members.server(id), flags.server(id)) {
        (None, _) => sentences.push(format!(
            "According to this state, server {id} is not a member of the cluster. To re-add it, call {ADD} on the leader with its id and address."
        )),
        (Some(own), Some(named)) if canonical_address(&own.address) != canonical_address(&named.address) => sentences.push(format!(
            "The stored address of server {id} is {}, which differs from the address in the flags. The flags apply only to the first start.",
            own.address
        )),
        _ => {}
    }
    let new: Vec<&str> = flags
        .servers
        .iter()
        .map(|it| it.id.as_str())
        .filter(|id| members.server(id).is_none())
        .collect();
    if is_outdated && new.is_empty() {
        let outdated = "This state was generated with other members or another initial leader than the flags now specify. If no server of the cluster has run yet, you can apply the new flags. Move cluster.json and the directories of all servers elsewhere, then start the servers again with --first-start.";
        sentences.push(outdated.to_owned());
    }
    if !new.is_empty() && members.server(id).is_some() {
        let (are, new) = (if new.len() == 1 { "is" } else { "are" }, new.join(", "));
        sentences.push(format!(
            "The flags list {new}, which {are} not in the stored configuration. The flags apply only to the first start, so call {ADD} on the leader for each new server."
        ));
    }
    sentences
}

/// Term, last entry and block of a server that has run.
fn summary(node: &Node) -> String {
    if node.is_planned() {
        return format!(
            "{}, not used yet",
            if node.is_recovered() {
                "recovered"
            } else {
                "generated"
            }
        );
    }
    let block = node.head.map_or_else(String::new, |stored| {
        format!(", unsafe head {}", stored.head.number)
    });
    format!(
        "term {}, last index {}{block}",
        node.stable.term(),
        node.last().0
    )
}
