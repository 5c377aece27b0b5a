//! The `member` subcommand, which lists and changes the members of a running cluster.

mod list;
mod ops_config;
mod pause;
mod pause_text;
mod text;

use std::io::{self, IsTerminal};
use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};

use crate::cli::args::cluster::ClusterRpcOptions;
use crate::cli::args::normalize::refuse_placeholder;
use crate::cli::args::secret::Secret;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::{Format, parse_pair, parse_timeout};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::cluster_status::describe_voting_mismatches;
use crate::cli::render::json::member::ChangeOutput;
use crate::cli::render::output::notice;
use crate::cli::render::prompt::{confirm, report_cancellation};
use crate::cli::render::verbosity::Verbosity;
use crate::cluster::{check_address, check_id};
use crate::member::execution::{self, Event, Task};
use crate::member::{ListedVoting, Obstacle, Request, Risk};
use crate::raft::{Server, Suffrage};
use crate::rpc::RpcAddress;
use crate::status::observe::{Connection, NoCluster, ServerUrls, StatusTimeouts};

const HELP: &str = "\
Examples:
  op-conductor-init member list --format toml
  op-conductor-init member add sequencer-4=seq-4:50050 --members config.toml
  op-conductor-init member remove sequencer-3 --members config.toml
  op-conductor-init member transfer sequencer-2 --members config.toml
  op-conductor-init member pause --all --members config.toml

Except for a pause, each command checks the cluster as `status` does, and
refuses a change that could halt the chain. For the rules, run
`explain reference/member`.

If `member transfer`, `member drain` or the removal of the leader has timed out
or was interrupted, run `status` on the target's host before you repeat it,
because a second transfer can halt the chain. You can repeat every other
command.

Exit status:
  0  the cluster is as requested, or the dry run passed
  1  a safety check refused, or the change has not had its effect
  2  the result is not known, or the arguments are invalid";

const REMOVE_HELP: &str = "\
The removal of the leader begins with a transfer. If that has timed out or was
interrupted, run `status` on the target's host before you repeat the command,
because a second transfer can halt the chain.";

const TRANSFER_HELP: &str = "\
Do not retry this command in a loop. If it has timed out or was interrupted, run
`status` on the target's host before you repeat it, because a second transfer
can halt the chain.";

const DRAIN_HELP: &str = "\
`drain` reserves nothing, and leadership can return to the server. Stop it right
afterwards, and run only one rollout at a time.

Do not retry this command in a loop. If its transfer has timed out or was
interrupted, run `status` on the target's host before you repeat it, because a
second transfer can halt the chain.";

/// List, add, remove or move the servers of a running cluster, or change its leader
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    #[command(subcommand)]
    command: MemberCommand,
}

#[derive(Debug, Subcommand)]
enum MemberCommand {
    /// List the members and the leader, or draft a config.toml
    List(list::ListOptions),
    /// Add a server as a nonvoter, and promote it once it is ready
    Add {
        #[command(flatten)]
        entry: EntryOptions,

        /// Stop before the promotion
        #[arg(long)]
        nonvoter: bool,

        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Remove a server, after moving leadership away from it
    #[command(after_help = REMOVE_HELP)]
    Remove {
        /// Raft id of the server
        #[arg(value_name = "ID", value_parser = parse_id)]
        id: String,

        /// Exit with 0 if the server is not a member
        ///
        /// An id that looks like an unexpanded variable, such as `$(POD_NAME)`, is still accepted
        /// only if a member has it.
        #[arg(long)]
        if_present: bool,

        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Tell the leader the new Raft address of a member
    SetAddress {
        #[command(flatten)]
        entry: EntryOptions,

        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Move leadership right after a block, and wait for the next one
    #[command(after_help = TRANSFER_HELP)]
    Transfer {
        /// Raft id of the new leader [default: the best standby]
        #[arg(value_name = "ID", value_parser = parse_id)]
        id: Option<String>,

        /// RPC URL of the new leader's op-node [default: from --members or this host]
        #[arg(long, value_name = "URL", requires = "id")]
        node_rpc: Option<Secret>,

        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Prepare a server for a restart, so that the chain continues
    #[command(after_help = DRAIN_HELP)]
    Drain {
        /// Raft id of the server
        #[arg(value_name = "ID", value_parser = parse_id)]
        id: String,

        #[command(flatten)]
        change: ChangeOptions,
    },
    /// Keep op-conductors from starting or stopping their sequencers
    #[command(after_help = pause_text::AFTER_PAUSE)]
    Pause(pause::PauseOptions),
    /// Let paused op-conductors control their sequencers again
    Resume(pause::ResumeOptions),
}

#[derive(Debug, Args)]
struct EntryOptions {
    /// The server's --raft.server.id and --consensus.advertised
    #[arg(value_name = "ID=HOST:PORT", value_parser = parse_entry)]
    server: Server,

    /// RPC URL of the server's op-conductor [default: from --members or this host]
    #[arg(long, value_name = "URL")]
    server_rpc: Option<Secret>,

    /// RPC URL of the server's op-node [default: from --members or this host]
    #[arg(long, value_name = "URL")]
    node_rpc: Option<Secret>,
}

#[derive(Debug, Args)]
struct ClusterOptions {
    #[command(flatten)]
    rpc: ClusterRpcOptions,

    /// Time limit for each query, for slow gateways [default: 5s for a URL, and otherwise 2s]
    #[arg(long, value_name = "DURATION", value_parser = parse_timeout)]
    timeout: Option<Duration>,
}

#[derive(Debug, Args)]
struct ChangeOptions {
    #[command(flatten)]
    cluster: ClusterOptions,

    #[command(flatten)]
    format: FormatOption,

    /// Run the checks and print the calls, without sending them
    #[arg(long)]
    dry_run: bool,

    /// Time in which each call must take effect, such as a new server catching up
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_timeout)]
    wait: Duration,

    /// Accept the risk with this id, which a refusal has named. Repeatable
    #[arg(long, value_name = "ID", value_parser = risk_parser(), value_delimiter = ',', ignore_case = true)]
    allow: Vec<Risk>,

    /// Confirm the removal of a running server and, in a halt, that no other sequencer is active
    #[arg(long, short)]
    yes: bool,

    /// Show each RPC call that changes the cluster
    #[arg(long)]
    verbose: bool,
}

fn risk_parser() -> impl TypedValueParser<Value = Risk> {
    PossibleValuesParser::new(Risk::ALL.map(|(id, _)| id))
        .try_map(|id| Risk::from_id(&id).ok_or("unknown id"))
}

fn parse_id(text: &str) -> Result<String, String> {
    if text.contains('/') {
        return Err("expected a Raft id. Give a URL in --conductor-rpc".to_owned());
    }
    Ok(text.to_owned())
}

fn parse_entry(text: &str) -> Result<Server, String> {
    let (id, address) = parse_pair(text, "ID=HOST:PORT")?;
    check_id(&id).map_err(|error| format!("the id {error}"))?;
    check_address(&address).map_err(|error| format!("the address {error}"))?;
    Ok(Server {
        suffrage: Suffrage::Voter,
        id,
        address,
    })
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        match &self.command {
            MemberCommand::List(options) => options.run(),
            MemberCommand::Add {
                entry,
                nonvoter,
                change,
            } => {
                let mut server = entry.server.clone();
                if *nonvoter {
                    server.suffrage = Suffrage::Nonvoter;
                }
                change.run(Request::Add(server), entry.urls(&change.cluster)?)
            }
            MemberCommand::SetAddress { entry, change } => change.run(
                Request::SetAddress(entry.server.clone()),
                entry.urls(&change.cluster)?,
            ),
            MemberCommand::Remove {
                id,
                if_present,
                change,
            } => {
                let request = Request::Remove {
                    id: id.clone(),
                    // An unexpanded variable must not pass for a server that is already gone.
                    may_be_absent: *if_present && refuse_placeholder(id).is_ok(),
                };
                change.run(request, ServerUrls::default())
            }
            MemberCommand::Transfer {
                id,
                node_rpc,
                change,
            } => {
                let urls = ServerUrls {
                    conductor: None,
                    op_node: change.cluster.address("--node-rpc", node_rpc.as_ref())?,
                };
                change.run(Request::Transfer(id.clone()), urls)
            }
            MemberCommand::Pause(options) => options.run(),
            MemberCommand::Resume(options) => options.run(),
            MemberCommand::Drain { id, change } => {
                change.run(Request::Drain(id.clone()), ServerUrls::default())
            }
        }
    }
}

impl EntryOptions {
    fn urls(&self, cluster: &ClusterOptions) -> Result<ServerUrls, Failure> {
        Ok(ServerUrls {
            conductor: cluster.address("--server-rpc", self.server_rpc.as_ref())?,
            op_node: cluster.address("--node-rpc", self.node_rpc.as_ref())?,
        })
    }
}

impl ClusterOptions {
    fn address(&self, flag: &str, url: Option<&Secret>) -> Result<Option<RpcAddress>, Failure> {
        url.map(|url| self.rpc.address(flag, url)).transpose()
    }

    /// Returns the way to the cluster, and what the members file says about its voters.
    fn connect(&self) -> Result<(Connection, ListedVoting), Failure> {
        let targets = self.rpc.resolve()?;
        let connection = Connection::new(targets.cluster, self.timeouts());
        Ok((connection, targets.voting))
    }

    fn timeouts(&self) -> StatusTimeouts {
        self.timeout.map_or_else(
            StatusTimeouts::default,
            StatusTimeouts::from_request_timeout,
        )
    }
}

impl ChangeOptions {
    fn run(&self, request: Request, urls: ServerUrls) -> Result<Verdict, Failure> {
        let format = &self.format;
        let (mut connection, voting) = self.cluster.connect()?;
        let mut task = Task {
            request: request.clone(),
            urls,
            voting,
            allowed: self.allow.clone(),
            is_confirmed: self.yes,
            is_dry_run: self.dry_run,
            wait: self.wait,
        };
        let verbosity = if self.verbose {
            Verbosity::Verbose
        } else {
            Verbosity::Normal
        };
        let mut on_event =
            move |event: Event<'_>| notice(text::describe_event(event, &request, verbosity));
        let mut report =
            execution::run(&mut connection, &task, &mut on_event).map_err(to_failure)?;
        // The answer can take long, so all checks are repeated afterwards.
        if let Some(Obstacle::NotConfirmed(confirmation)) = &report.obstacle
            && report.calls.is_empty()
            && io::stdin().is_terminal()
            && format.get() == Format::Text
        {
            if !confirm(&text::question(confirmation))? {
                return Ok(report_cancellation());
            }
            task.is_confirmed = true;
            report = execution::run(&mut connection, &task, &mut on_event).map_err(to_failure)?;
        }

        refuse_unknown_placeholder(report.obstacle.as_ref())?;
        for mismatch in describe_voting_mismatches(report.voting_mismatch.as_slice()) {
            notice(format_args!("warning: {mismatch}"));
        }
        let summary = text::summary(&task, &report);
        format.print(
            || text::render(&task, &report, &summary),
            || ChangeOutput::new(&task, &report, &summary),
        )?;
        Ok(match report.obstacle {
            None => Verdict::Passed,
            Some(_) if report.is_unknown() => Verdict::Inconclusive,
            Some(_) => Verdict::Failed,
        })
    }
}

/// Fails as for an invalid argument if an id looks like a placeholder, and no member has it.
fn refuse_unknown_placeholder(obstacle: Option<&Obstacle>) -> Result<(), Failure> {
    let Some(Obstacle::NotAMember(id)) = obstacle else {
        return Ok(());
    };
    refuse_placeholder(id).map_err(|reason| {
        Failure::new(anyhow::anyhow!("{reason}, and no member has this id"))
            .hint("compare the id with `member list`")
    })
}

fn to_failure(error: NoCluster) -> Failure {
    if let NoCluster::Foreign(foreign) = error {
        let hint = foreign.hint();
        return Failure::refused(*foreign).hint(hint);
    }
    Failure::new(error)
        .hint("name the cluster with --members, --conductor-rpc or OP_CONDUCTOR_INIT_CLUSTER")
}
