//! `recover plan`, which reads the surviving state, reports possible data loss, and writes the
//! plan.

mod member_options;
mod next_steps;
mod text;

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::ValueEnum;
use clap::builder::PossibleValuesParser;

use self::member_options::MemberOptions;
use super::output_file;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::unsafe_head::HeadOptions;
use crate::cli::commands::backups::report_skipped;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::leader_guard;
use crate::cli::render::findings::set_quiet_findings;
use crate::cli::render::json::recover::PlanOutput;
use crate::cli::render::output::notice;
use crate::cli::render::stray_files;
use crate::cli::render::text::name_list;
use crate::payload::Release;
use crate::recover::{
    self, Assessment, ExecutionClient, GUARDS, HeadChoice, Inputs, PlanOptions, PlanRemedy,
    WhichHead,
};
use crate::report::Severity;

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
    head: Option<StoredBlock>,

    #[command(flatten)]
    head_options: HeadOptions,
}

/// The values of `--head`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum StoredBlock {
    /// The block with the highest number, which op-conductor uses by default
    Highest,
    /// The block stored last, which op-conductor uses with reorg recovery
    Last,
}

impl From<StoredBlock> for WhichHead {
    fn from(block: StoredBlock) -> WhichHead {
        match block {
            StoredBlock::Highest => WhichHead::Highest,
            StoredBlock::Last => WhichHead::Last,
        }
    }
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let inputs = recover::read_inputs(&self.inputs)?;
        report_skipped(&inputs.skipped_backups);
        let paths: Vec<&Path> = self.inputs.iter().map(PathBuf::as_path).collect();
        let active_leader = leader_guard::check_no_other_leader(&paths, &[]);
        self.report_ignored_files(&inputs);

        let Assessment {
            mut planned,
            replay_from,
        } = self.create_plan(&inputs)?;
        let is_accepted = planned.refused_by.is_empty();
        let output = self.output.as_deref();
        if is_accepted && let Some(path) = output {
            output_file::write_new(path, &planned.file.encode())?;
        }

        // Planning changes no state, so an active leader is only a warning here.
        if let Some(mut finding) = active_leader.clone() {
            finding.severity = Severity::Warning;
            planned.findings.insert(0, finding);
        }
        set_quiet_findings(&planned.findings, "");
        self.format.print(
            || text::render(&planned, output),
            || PlanOutput::new(&planned, output),
        )?;
        if is_accepted {
            return Ok(Verdict::Passed);
        }

        let hint = match active_leader {
            Some(_) => leader_guard::other_leader_hint(),
            None => remedy_hint(&recover::choose_plan_remedy(
                &planned.refused_by,
                replay_from,
            ))
            .into(),
        };
        let error = anyhow!(
            "refused by {}: no plan was written",
            planned.refused_by.join(", ")
        );
        Err(Failure::refused(error).hint(hint).after_printed_result())
    }

    /// Prints notes about the files among the inputs that are not Raft state.
    fn report_ignored_files(&self, inputs: &Inputs) {
        if !inputs.left_out.is_empty() {
            let names: Vec<String> = inputs
                .left_out
                .iter()
                .map(|path| path.display().to_string())
                .collect();
            notice(format_args!(
                "note: ignored files that hold no Raft state: {}",
                name_list(&names)
            ));
        }
        for path in self.inputs.iter().filter(|path| path.is_dir()) {
            stray_files::note_strays_in(path);
        }
    }

    /// Creates the plan that the flags describe, and runs its safety checks.
    fn create_plan(&self, inputs: &Inputs) -> Result<Assessment, Failure> {
        let members = self.members.choose_members(&inputs.list)?;
        let (head, client) = self.choose_head()?;
        let mut options = PlanOptions::new(&members, &head);
        options.leader = self.members.initial_leader();
        options.client = client;
        options.release = self.release;
        options.allow = &self.allow;
        Ok(recover::assess(inputs.list.clone(), &options)?)
    }

    /// Returns the choice of unsafe head, and the execution client's latest block if one was given.
    fn choose_head(&self) -> Result<(HeadChoice, Option<ExecutionClient>), Failure> {
        let source = self.head_options.describe_source();
        // The client is queried only once, because its latest block can change.
        if self.head.is_none()
            && self.head_options.selects_latest_block()
            && let Some(latest) = self.head_options.load()?
        {
            let client = ExecutionClient { head: latest.head };
            return Ok((
                HeadChoice::Client {
                    bytes: latest.bytes,
                    source,
                },
                Some(client),
            ));
        }

        let client = self
            .head_options
            .fetch_latest()?
            .map(|head| ExecutionClient { head });
        if let Some(block) = self.head {
            return Ok((HeadChoice::Base(Some(block.into())), client));
        }
        let choice = match self.head_options.load()? {
            Some(given) => HeadChoice::Given {
                bytes: given.bytes,
                source,
            },
            None => HeadChoice::Base(None),
        };
        Ok((choice, client))
    }
}

fn remedy_hint(remedy: &PlanRemedy) -> String {
    match remedy {
        PlanRemedy::ReplayBlocks { from } => format!(
            "replay the blocks from index {from} to the execution clients, and run this command again"
        ),
        PlanRemedy::StopServers => "stop every op-conductor, and run this command again".to_owned(),
        PlanRemedy::FixOrAllow { checks } => format!(
            "fix the errors above. To accept these risks instead, add --allow {}",
            checks.join(",")
        ),
    }
}
