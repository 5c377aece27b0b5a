//! `recover plan`: reads the surviving state, reports possible data loss, and writes the plan.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::anyhow;
use clap::ValueEnum;
use clap::builder::PossibleValuesParser;

mod text;

use super::output_file;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::unsafe_head::HeadOptions;
use crate::cli::args::{members_file, values};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::leads;
use crate::cli::render::findings::summarize_for_quiet;
use crate::cli::render::output::notice;
use crate::cli::render::text::listed;
use crate::cli::render::{json, stray_files};
use crate::cluster::{check_address, check_new_id};
use crate::payload::Release;
use crate::raft::{Configuration, Index, Server, Suffrage};
use crate::recover::{
    Assessment, Client, GUARDS, HeadChoice, Input, MemberChanges, Members, PlanOptions, WhichHead,
    {self},
};
use crate::report::{Finding, FindingId, Severity};

const HELP: &str = "\
Examples:
  Preview a recovery and its possible data loss, without writing a plan:
    op-conductor-init recover plan ./old/sequencer-1 ./old/sequencer-3

  Write a plan that uses an execution client's latest block as the unsafe head:
    op-conductor-init recover plan ./old --output plan.json \\
      --execution-rpc http://localhost:8545

  Shrink a cluster to one server:
    op-conductor-init recover plan ./old --output plan.json \\
      --remove sequencer-2,sequencer-3

  Grow a cluster from one server to three, at new addresses:
    op-conductor-init recover plan ./old --output plan.json \\
      --set sequencer-1=new-1:50050 \\
      --add sequencer-2=new-2:50050 --add sequencer-3=new-3:50050

  Recover from a backup after the state of all servers has been destroyed:
    op-conductor-init recover plan /backups/raft-backup-20260131-235959 \\
      --execution-rpc http://localhost:8545 --output plan.json \\
      --allow RECOVER-001,RECOVER-002

By default, the members and the unsafe head come from the source server: the
server with the most up-to-date log, as Raft defines it. If that log is corrupt
or obsolete, the plan may use another server, and reports why.

A backup can be the source, but never counts toward the quorum. The same applies
to salvaged state and to .replaced-<time> directories.

Each safety check has an id. Run `explain ID` for details, and add --allow ID to
accept the risk.

Exit status:
  0  the plan passed all safety checks, or the failed checks were allowed
  1  refused by a safety check; no plan was written
  2  failed: no state, no unsafe head, invalid usage, or an I/O error";

/// Create a recovery plan from the surviving state, and report possible data loss
///
/// The inputs are only read. With --output, the plan is written to a file that holds everything
/// `recover apply` needs. The same inputs and flags always produce the same plan.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// Server directories, storage directories, backups, or files written by `recover collect`
    #[arg(value_name = "DIR", required = true)]
    inputs: Vec<PathBuf>,

    /// Write the plan to this new file
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,

    /// op-conductor release that will run on the recovered state, such as v0.9.4
    #[arg(long = "for", value_name = "RELEASE")]
    release: Option<Release>,

    /// Override the safety check with this id. Repeatable
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(GUARDS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    #[command(flatten)]
    format: FormatOption,

    #[command(flatten)]
    members: MemberOptions,

    /// Stored block to use as the unsafe head if the highest block is not the one stored last.
    /// With this flag, --execution-rpc only checks the execution client against that block
    #[arg(
        long,
        value_name = "WHICH",
        value_enum,
        conflicts_with = "unsafe_head",
        help_heading = "Unsafe head"
    )]
    head: Option<Which>,

    #[command(flatten)]
    head_options: HeadOptions,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Which {
    /// The block with the highest number, which op-conductor uses by default
    Highest,
    /// The block stored last, which op-conductor uses with reorg recovery
    Last,
}

#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Members")]
struct MemberOptions {
    /// Server that wins the first election [default: the source server, or another surviving
    /// voter]
    #[arg(long, value_name = "ID")]
    initial_leader: Option<String>,

    /// Change the address of a member. Repeatable
    #[arg(long, value_name = "ID=HOST:PORT", value_parser = id_and_address, value_delimiter = ',')]
    set: Vec<(String, String)>,

    /// Add a voter. Repeatable
    #[arg(long, value_name = "ID=HOST:PORT", value_parser = new_member, value_delimiter = ',')]
    add: Vec<(String, String)>,

    /// Remove a member. Repeatable
    #[arg(long, value_name = "ID", value_delimiter = ',')]
    remove: Vec<String>,

    /// Ids of the nonvoters; all other members become voters [default: unchanged]
    #[arg(long, value_name = "LIST", value_delimiter = ',')]
    nonvoters: Option<Vec<String>>,

    /// Ids of all members, separated by commas, in the order of --nodes
    #[arg(long, value_name = "LIST", requires = "nodes", conflicts_with_all = ["set", "add", "remove", "members"], value_delimiter = ',')]
    server_ids: Option<Vec<String>>,

    /// Addresses of all members as host:port, separated by commas
    #[arg(
        long,
        value_name = "LIST",
        requires = "server_ids",
        value_delimiter = ','
    )]
    nodes: Option<Vec<String>>,

    /// File that lists all members: cluster.json, op-conductor-ops' config.toml, Raft's
    /// peers.json, or the response of conductor_clusterMembership
    #[arg(long, value_name = "FILE", conflicts_with_all = ["set", "add", "remove"])]
    members: Option<PathBuf>,

    /// Network to use if --members lists several [default: the network that contains the input
    /// servers]
    #[arg(long, value_name = "NAME", requires = "members")]
    network: Option<String>,
}

fn id_and_address(text: &str) -> Result<(String, String), String> {
    let (id, address) = values::pair(text, "ID=HOST:PORT")?;
    check_address(&address).map_err(|error| format!("the address {address:?} {error}"))?;
    Ok((id, address))
}

/// Parses `ID=HOST:PORT`, and checks that the id is valid for a new member.
fn new_member(text: &str) -> Result<(String, String), String> {
    let (id, address) = id_and_address(text)?;
    check_new_id(&id).map_err(|error| format!("the id {id:?} {error}"))?;
    Ok((id, address))
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let inputs = recover::read_inputs(&self.inputs)?;
        crate::cli::commands::backups::report_skipped(&inputs.skipped_backups);
        let paths: Vec<&Path> = self.inputs.iter().map(PathBuf::as_path).collect();
        let active_leader = leads::others_lead(&paths, &[]);
        if !inputs.left_out.is_empty() {
            let names: Vec<String> = inputs
                .left_out
                .iter()
                .map(|path| path.display().to_string())
                .collect();
            notice(format_args!(
                "note: ignored files that hold no Raft state: {}",
                listed(&names)
            ));
        }
        for path in paths.iter().filter(|path| path.is_dir()) {
            stray_files::note_in(path);
        }

        let members = self.members.choose(&inputs.list)?;
        let (head, client) = self.head()?;
        let mut options = PlanOptions::new(&members, &head);
        options.leader = self.members.initial_leader.as_deref();
        options.client = client;
        options.release = self.release;
        options.allow = &self.allow;
        let Assessment {
            mut planned,
            replay_from,
        } = recover::assess(inputs.list.clone(), &options)?;

        let output = self.output.as_deref();
        if planned.refused_by.is_empty()
            && let Some(path) = output
        {
            output_file::write_new(path, &planned.file.encode())?;
        }
        if let Some(finding) = &active_leader {
            planned.findings.insert(
                0,
                Finding {
                    severity: Severity::Warning,
                    ..finding.clone()
                },
            );
        }
        summarize_for_quiet(&planned.findings, "");
        self.format.print(
            || text::plan(&planned, output),
            || json::recover_plan(&planned, output),
        )?;
        if planned.refused_by.is_empty() {
            return Ok(Verdict::Fine);
        }

        let hint = match active_leader {
            Some(_) => leads::INSTEAD.to_owned(),
            None => refusal_hint(&planned.refused_by, replay_from),
        };
        let error = anyhow!(
            "refused by {}: no plan was written",
            planned.refused_by.join(", ")
        );
        Err(Failure::refused(error).hint(hint).after_answer())
    }

    /// Returns the choice of unsafe head, and the execution client's latest block if one was given.
    fn head(&self) -> Result<(HeadChoice, Option<Client>), Failure> {
        let latest = self.head_options.latest()?;
        let client = latest.as_ref().map(|latest| Client { head: latest.head });
        if let Some(which) = self.head {
            let which = if which == Which::Last {
                WhichHead::Last
            } else {
                WhichHead::Highest
            };
            return Ok((HeadChoice::Base(Some(which)), client));
        }
        let source = self.head_options.place();
        // The client is queried only once, because its latest block can change.
        let choice = match latest.filter(|_| self.head_options.takes_latest()) {
            Some(latest) => HeadChoice::Client {
                bytes: latest.bytes,
                source,
            },
            None => self
                .head_options
                .load()?
                .map_or(HeadChoice::Base(None), |it| HeadChoice::Given {
                    bytes: it.bytes,
                    source,
                }),
        };
        Ok((choice, client))
    }
}

/// Returns the next step after a refusal. It never suggests discarding blocks that can be replayed.
fn refusal_hint(refused_by: &[&'static str], replay_from: Option<Index>) -> String {
    if let Some(index) = replay_from
        && refused_by.contains(&FindingId::RecoveryChangesHead.code())
    {
        return format!(
            "replay the blocks from index {index} to the execution clients, and run this command again"
        );
    }
    let allowable = recover::proposed(refused_by);
    if allowable.is_empty() {
        return "stop every op-conductor, and run this command again".to_owned();
    }
    format!(
        "fix the errors above. To accept these risks instead, add --allow {}",
        allowable.join(",")
    )
}

impl MemberOptions {
    fn choose(&self, inputs: &[Input]) -> Result<Members, Failure> {
        let mut servers = if let (Some(ids), Some(nodes)) = (&self.server_ids, &self.nodes) {
            let (expected, found) = (ids.len(), nodes.len());
            if expected != found {
                let error = anyhow!(
                    "--nodes: expected {expected} addresses (one for each of --server-ids), found {found}"
                );
                return Err(Failure::unable(error));
            }
            let server = |(id, address): (&String, &String)| {
                let [id, address] = [id, address].map(|text| text.trim().to_owned());
                Arc::new(Server {
                    suffrage: Suffrage::Voter,
                    id,
                    address,
                })
            };
            ids.iter().zip(nodes).map(server).collect()
        } else if let Some(path) = &self.members {
            let file = members_file::read("--members", path)?;
            let ids: Vec<&str> = inputs.iter().map(|input| input.facts.id.as_str()).collect();
            let list = self.network.as_ref().map_or_else(
                || file.list_of(&ids),
                |name| file.list_of_network(Some(name)),
            );
            list.map_err(|error| members_file::failure("--members", path, error))?
                .servers
                .clone()
        } else {
            let (set, add, remove) = (self.set.clone(), self.add.clone(), self.remove.clone());
            return Ok(Members::Changed(MemberChanges {
                set,
                add,
                remove,
                nonvoters: self.nonvoters.clone(),
            }));
        };
        members_file::make_nonvoters(
            &mut servers,
            self.nonvoters.iter().flatten().map(String::as_str),
        )?;
        Ok(Members::List(Configuration { servers }))
    }
}
