//! `recover plan`, which reads the surviving state, reports possible data loss, and writes the
//! plan.

mod member_options;
mod next_steps;
mod op_nodes;
mod summary;
mod tables;
mod text;

use std::path::PathBuf;

use anyhow::anyhow;
use clap::builder::PossibleValuesParser;
use clap::{ArgGroup, ValueEnum};
use jiff::Timestamp;

use self::member_options::MemberOptions;
use super::output_file;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::unsafe_head::{HeadOptions, accept_client_list};
use crate::cli::commands::restore::other_leader_hint;
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::findings::set_quiet_findings;
use crate::cli::render::json::recover::PlanOutput;
use crate::cli::render::output::notice;
use crate::cli::render::progress::with_spinner;
use crate::cli::render::skipped_backups::report_skipped;
use crate::cli::render::stray_files;
use crate::cli::render::text::name_list;
use crate::cli::render::verbosity::Verbosity;
use crate::durable::{Presence, presence};
use crate::payload::Release;
use crate::recover::{
    self, CatchUp, HeadChoice, Inputs, PlanOptions, PlanOutcome, PlanRemedy, SAFETY_CHECKS,
    WhichHead,
};
use crate::report::FindingId;

const HELP: &str = "\
Examples:
  Recover from a lost quorum, and keep the blocks of the execution clients:
    op-conductor-init recover plan ./old --output plan.json \\
      --execution-rpc a=http://a.example:8545,b=http://b.example:8545

  Preview a recovery and its possible data loss, without writing a plan:
    op-conductor-init recover plan ./old/sequencer-1 ./old/sequencer-3

  Leave out a member that is lost for good:
    op-conductor-init recover plan ./old --output plan.json \\
      --remove sequencer-4

  Grow a cluster from one server to three, at new addresses:
    op-conductor-init recover plan ./old --output plan.json \\
      --set sequencer-1=new-1:50050 \\
      --add sequencer-2=new-2:50050 --add sequencer-3=new-3:50050

  Recover from a backup after the state of all servers has been destroyed:
    op-conductor-init recover plan /backups/raft-backup-20260131-235959 \\
      --execution-rpc http://localhost:8545 --output plan.json \\
      --allow RECOVER-001,RECOVER-002

By default, the members come from the source server: the server with the most
up-to-date log, as Raft defines it. If that log is corrupt or obsolete, the plan
may use another server, and reports why. The unsafe head is the highest block of
any input or client that provably continues that log. The plan names every block
that it has seen and does not keep.

A backup can be the source, but never counts toward the quorum. The same applies
to .replaced-<time> directories, and to restored or salvaged state on which the
server has not run yet.

Files cannot show that they are current, so the plan promises that nothing is
lost only if a client answers, and none is more than one block ahead.

Each safety check has an id. Run `explain ID` for details, and add --allow ID to
accept the risk.

Exit status:
  0  the plan passed all safety checks, or the failed checks were allowed
  1  refused by a safety check; no plan was written
  2  failed: no state, no unsafe head, invalid usage, or an I/O error";

const EXECUTION_RPC_HELP: &str = "\
Execution client of a server, as ID=URL. Repeat it for every server, or separate the servers with \
commas. A client that does not respond is listed as not checked. One URL without an id makes that \
client's block the unsafe head, and that client must respond";
const EXECUTION_RPC_DETAILS: &str = "\
Requests time out after 10 s. Credentials in the URL are sent as basic authentication, and @FILE \
reads the URL from a file. http_proxy, https_proxy, all_proxy and no_proxy apply, except to \
loopback addresses.";

/// Create a recovery plan from the surviving state, and report possible data loss
///
/// The inputs are only read. With --output, the plan is written to a file that holds everything
/// `recover apply` needs. The same inputs and flags always produce the same plan.
#[derive(Debug, clap::Args)]
#[command(
    after_help = HELP,
    group = ArgGroup::new("network_file").multiple(true).args(["members", "op_nodes"]),
    mut_args = accept_client_list,
    mut_arg("execution_rpc", |arg| {
        arg.help(EXECUTION_RPC_HELP)
            .long_help(format!("{EXECUTION_RPC_HELP}\n\n{EXECUTION_RPC_DETAILS}"))
    }),
)]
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
    #[arg(long, value_name = "ID", value_parser = PossibleValuesParser::new(SAFETY_CHECKS), ignore_case = true, value_delimiter = ',')]
    allow: Vec<String>,

    /// Show every input, client and member, and the full text of allowed checks
    #[arg(long)]
    verbose: bool,

    #[command(flatten)]
    format: FormatOption,

    #[command(flatten)]
    members: MemberOptions,

    /// Stored block to use as the unsafe head if the highest block is not the one stored last.
    /// With this flag, --execution-rpc only checks the execution client against that block
    #[arg(
        long,
        value_name = "MODE",
        value_enum,
        conflicts_with = "unsafe_head",
        help_heading = "Unsafe head"
    )]
    head: Option<HeadArgument>,

    #[command(flatten)]
    head_options: HeadOptions,

    /// Check the op-nodes of this config.toml too. The plan is compared with the head of each
    /// node_rpc_url, and none may be sequencing. --rpc-header applies. The members are not changed
    #[arg(long, value_name = "FILE", help_heading = "Unsafe head")]
    op_nodes: Option<PathBuf>,
}

/// The values of `--head`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum HeadArgument {
    /// The block with the highest number, which op-conductor uses by default
    Highest,
    /// The block stored last, which op-conductor uses with reorg recovery
    Last,
}

impl From<HeadArgument> for WhichHead {
    fn from(block: HeadArgument) -> WhichHead {
        match block {
            HeadArgument::Highest => WhichHead::Highest,
            HeadArgument::Last => WhichHead::Last,
        }
    }
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let inputs = with_spinner("reading the inputs", || recover::read_inputs(&self.inputs))?;
        report_skipped(&inputs.skipped_backups);
        self.report_ignored_files(&inputs);

        let planned = with_spinner("planning", || self.create_plan(&inputs))?;
        let output = self.output.as_deref();
        if let Ok(file) = planned.accepted_file()
            && let Some(path) = output
        {
            output_file::write_new(path, &file.encode())?;
        }

        set_quiet_findings(&planned.findings, "");
        let report = text::PlanReport {
            planned: &planned,
            inputs: &inputs.list,
            output,
            allowed_ids: &self.allow,
            catch_up: CatchUp::predict(&planned.file, Timestamp::now()),
        };
        self.format.print(
            || report.render(self.verbosity()),
            || PlanOutput::new(&planned, &inputs, output),
        )?;
        let Some(remedy) = &planned.remedy else {
            return Ok(Verdict::Passed);
        };

        let error = anyhow!(
            "refused by {}: no plan was written",
            planned.refused_by.join(", ")
        );
        Err(Failure::refused(error)
            .hint(remedy_hint(remedy))
            .after_printed_result())
    }

    fn verbosity(&self) -> Verbosity {
        if self.verbose {
            Verbosity::Verbose
        } else {
            Verbosity::Normal
        }
    }

    /// Prints notes about the files among the inputs that are not Raft state.
    fn report_ignored_files(&self, inputs: &Inputs) {
        if !inputs.ignored_files.is_empty() {
            let names: Vec<String> = inputs
                .ignored_files
                .iter()
                .map(|path| path.display().to_string())
                .collect();
            notice(format_args!(
                "note: ignored files that hold no Raft state: {}",
                name_list(&names)
            ));
        }
        for path in self
            .inputs
            .iter()
            .filter(|path| matches!(presence(path), Ok(Presence::Directory)))
        {
            stray_files::note_strays_in(path);
        }
    }

    /// Creates the plan that the flags describe, and runs its safety checks.
    fn create_plan(&self, inputs: &Inputs) -> Result<PlanOutcome, Failure> {
        let members_file = self.members.read_file()?;
        let members = self
            .members
            .choose_members(members_file.as_ref(), &inputs.list)?;
        let head = self.choose_head()?;
        let mut addresses = self.head_options.clients()?;
        addresses.extend(self.read_op_nodes(members_file.as_ref(), &inputs.list)?);
        if !addresses.iter().any(|address| address.is_requested)
            && !self.head_options.headers().is_empty()
        {
            return Err(Failure::new(anyhow!(
                "--rpc-header requires --execution-rpc or --op-nodes"
            )));
        }

        let mut options = PlanOptions::new(&members, &head);
        options.leader = self.members.initial_leader();
        options.clients = &addresses;
        options.check_leader_of = &self.inputs;
        options.release = self.release;
        options.network = self.members.network();
        options.allow = &self.allow;
        Ok(recover::plan(inputs.list.clone(), &options)?)
    }

    /// Returns the choice of unsafe head, with the block if a file or a bare URL provides it.
    fn choose_head(&self) -> Result<HeadChoice, Failure> {
        let head_options = self.head_options.without_named_clients()?;
        head_options.refuse_unused_flags()?;
        if let Some(block) = self.head {
            return Ok(HeadChoice::Base(Some(block.into())));
        }
        let Some(given) = head_options.load()? else {
            return Ok(HeadChoice::Base(None));
        };
        let bytes = given.bytes;
        let source = head_options.describe_source();
        if head_options.selects_latest_block() {
            Ok(HeadChoice::Client { bytes, source })
        } else {
            Ok(HeadChoice::Given { bytes, source })
        }
    }
}

fn remedy_hint(remedy: &PlanRemedy) -> Message {
    let text = match remedy {
        PlanRemedy::RepairFromLeader => return other_leader_hint(),
        PlanRemedy::CheckRunningChain => {
            return Message::with_command(
                "the chain is running, so check the cluster with `status` before you stop anything. \
                 If it has a leader, replace the lost server instead. To read the steps, run:",
                "op-conductor-init explain runbooks/replace-server",
            );
        }
        PlanRemedy::ChooseNetwork => format!(
            "pass only the state and the backups of the chain that you are recovering. If the chain \
             was renamed, add --allow {}",
            FindingId::RecoveryMixesNetworks.code()
        ),
        PlanRemedy::ReplayBlocks { from } => format!(
            "send the blocks from index {from} on to the execution clients with `replay`, and run this \
             command again"
        ),
        PlanRemedy::CatchUpClients => {
            "first check that the inputs are the state or the backups of this chain. If they are, \
             bring the execution clients that are behind to the planned head. If those come \
             from older snapshots, see `explain runbooks/disaster-recovery#recover-from-a-lost-site`"
                .to_owned()
        }
        PlanRemedy::StopServers => {
            "stop every op-conductor and sequencer, and run this command again".to_owned()
        }
        PlanRemedy::FixOrAllow { checks } => {
            format!("to accept these risks, add --allow {}", checks.join(","))
        }
    };
    text.into()
}
