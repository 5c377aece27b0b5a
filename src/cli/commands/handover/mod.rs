//! The `handover` subcommand, which moves sequencing from one op-node to another.

mod step_recorder;
mod text;

use std::sync::OnceLock;
use std::time::Duration;

use clap::Args;

use self::step_recorder::StepRecorder;
use crate::cli::args::clients::resolve_endpoint;
use crate::cli::args::secret::Secret;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::values::{self, Format};
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::json::handover::HandoverOutput;
use crate::cli::render::output::{notice, print_json};
use crate::handover::nodes::{Conductor, OpNode};
use crate::handover::{
    self, Error, HandoverOptions, InitialState, ManualCalls, Nodes, SequencingStatus, Timeouts,
};

const HELP: &str = "\
Examples:
  Hand over from a single sequencer to the leader of a new cluster:
    op-conductor-init handover \\
      --from http://seq-0.example:9545 --to http://seq-1.example:9545 \\
      --conductor http://seq-1.example:8547 \\
      --follower http://seq-2.example:8547 \\
      --witness http://seq-2.example:9545

  To roll back, swap --from and --to, and keep the other flags.

  To move to another cluster, pass the op-conductor of --to with --conductor,
  and every other op-conductor of both clusters with --follower. If both
  clusters have the same member ids and Raft addresses, pass the op-conductors
  of the old cluster with --old-conductor instead.

For the complete migration procedure, run `explain guides/migrate-to-ha`.

Exit status:
  0  the new op-node is the active sequencer, or the dry run passed
  1  refused or rolled back; the old op-node is still the active sequencer
  2  a server is unreachable, the handover is incomplete, or a rollback could
     fork the chain; the error message shows the active sequencer and the next
     step";

/// Move sequencing from one op-node to another without halting the chain
///
/// The command first checks both op-nodes and the op-conductors. It then stops the old sequencer,
/// starts the new sequencer on the same block, and waits until both op-nodes have the first new
/// block. If one of these steps fails or you press Ctrl-C, the old sequencer is restarted. If it may
/// lack blocks of the new sequencer, it is restarted only if a --witness lacks them too. The two
/// sequencers are never active at the same time. If the command is killed, run it again to complete
/// the handover. If the op-node in --to is already the active sequencer, it is never stopped.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// RPC URL of the op-node that is currently the active sequencer
    #[arg(long, value_name = "URL")]
    from: Secret,

    /// RPC URL of the op-node that becomes the active sequencer. This op-node must run with
    /// --sequencer.enabled and --sequencer.stopped
    #[arg(long, value_name = "URL")]
    to: Secret,

    /// RPC URL of the leader's op-conductor, which must manage the op-node in --from or --to. If
    /// both op-nodes use an op-conductor, pass the op-conductor of --to
    #[arg(long, value_name = "URL")]
    conductor: Option<Secret>,

    /// RPC URL of a running op-conductor other than the one in --conductor. Can be repeated
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        requires = "conductor"
    )]
    follower: Vec<Secret>,

    /// RPC URL of an op-conductor of the old cluster, in place of --follower. Required if both
    /// clusters have the same member ids and Raft addresses. Can be repeated
    #[arg(
        long,
        value_name = "URL",
        value_delimiter = ',',
        requires = "conductor"
    )]
    old_conductor: Vec<Secret>,

    /// RPC URL of another op-node of the chain, such as that of a follower. A rollback abandons
    /// blocks of the new sequencer only if a witness lacks them too. Can be repeated
    #[arg(long, value_name = "URL", value_delimiter = ',')]
    witness: Vec<Secret>,

    /// HTTP header to send to every op-node and op-conductor, as 'Name: value'. Can be repeated
    #[arg(long, value_name = "HEADER")]
    rpc_header: Vec<Secret>,

    /// Time to wait for the new sequencer before the old sequencer is restarted
    #[arg(long, value_name = "DURATION", default_value = "5s", value_parser = values::parse_duration)]
    timeout: Duration,

    /// Run all checks and list the planned RPC calls without changing anything
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let (nodes, witnesses) = self.create_clients()?;
        let recorder = StepRecorder::new(self.format.get());
        let initial = OnceLock::new();
        let options = HandoverOptions {
            timeouts: Timeouts {
                takeover: self.timeout,
                ..Timeouts::default()
            },
            witnesses: &witnesses,
            initial_state: Some(&initial),
        };
        if self.dry_run {
            let calls = handover::dry_run(&nodes, options, &recorder)
                .map_err(|error| handover_failure(&error, &nodes, initial.get()))?;
            let steps = recorder.steps();
            self.format.print(
                || text::render_dry_run(&calls, &query_status(&nodes), &unlisted_voters(&initial)),
                || HandoverOutput::from_dry_run(&steps, &calls, unlisted_voters(&initial)),
            )?;
            return Ok(Verdict::Passed);
        }

        recorder.catch_signals().map_err(Failure::new)?;
        let outcome = match handover::hand_over(&nodes, options, &recorder) {
            Ok(outcome) => outcome,
            Err(error) => {
                let signal = recorder.received_signal();
                let mut failure = handover_failure(&error, &nodes, initial.get());
                // A possible fork must not look like a clean interruption.
                if let Some(signal) = signal
                    && error.is_interrupted()
                    && !error.may_have_forked()
                {
                    failure = failure.caused_by_signal(signal);
                }
                return self.fail(failure, &recorder);
            }
        };

        let steps = recorder.steps();
        self.format.print(
            || text::render_success(&outcome, &nodes, initial.get()),
            || HandoverOutput::from_success(&steps, &outcome, unlisted_voters(&initial)),
        )?;
        Ok(Verdict::Passed)
    }

    /// Creates the RPC clients of both op-nodes and all op-conductors, and those of the witnesses.
    fn create_clients(&self) -> Result<(Nodes, Vec<OpNode>), Failure> {
        let from = OpNode::new(
            resolve_endpoint("--from", &self.from, &self.rpc_header)?,
            self.timeout,
        );
        let to = OpNode::new(
            resolve_endpoint("--to", &self.to, &self.rpc_header)?,
            self.timeout,
        );

        let mut conductors = Vec::new();
        if let Some(url) = &self.conductor {
            let endpoint = resolve_endpoint("--conductor", url, &self.rpc_header)?;
            conductors.push(Conductor::new(endpoint, self.timeout));
        }
        for url in &self.follower {
            let endpoint = resolve_endpoint("--follower", url, &self.rpc_header)?;
            conductors.push(Conductor::new(endpoint, self.timeout));
        }
        for url in &self.old_conductor {
            let endpoint = resolve_endpoint("--old-conductor", url, &self.rpc_header)?;
            conductors.push(Conductor::new(endpoint, self.timeout).in_old_cluster());
        }

        let mut witnesses = Vec::new();
        for url in &self.witness {
            let endpoint = resolve_endpoint("--witness", url, &self.rpc_header)?;
            witnesses.push(OpNode::new(endpoint, self.timeout));
        }

        let mut nodes = Nodes {
            from,
            to,
            conductors,
        };
        nodes.label_ambiguous_servers(&mut witnesses);
        Ok((nodes, witnesses))
    }

    /// Ends the command with `failure`. The JSON output also lists the steps that were executed.
    fn fail(&self, failure: Failure, recorder: &StepRecorder) -> Result<Verdict, Failure> {
        if self.format.get() == Format::Text {
            return Err(failure);
        }
        if let Some(error) = failure.to_json() {
            print_json(&HandoverOutput::from_error(&recorder.steps(), error))?;
        }
        Err(failure.after_printed_result())
    }
}

/// Returns the voters of the new cluster that the handover is not known to resume.
fn unlisted_voters(initial: &OnceLock<InitialState>) -> Vec<&str> {
    initial
        .get()
        .map_or_else(Vec::new, InitialState::unlisted_new_voters)
}

/// Converts an error into a failure that also shows the current status of the servers.
///
/// The `initial` state, if it is known, makes some hints more specific.
fn handover_failure(error: &Error, nodes: &Nodes, initial: Option<&InitialState>) -> Failure {
    let mut message = Message::from(error.message());
    // A repeated URL is detected before any server is queried.
    if !error.is_duplicate_server() {
        let status = text::current_status(&query_status(nodes));
        message = message.followed_by(Message::from_rendered(status.trim_end()));
    }
    let calls = ManualCalls::new(nodes);
    let hint = initial
        .and_then(|initial| error.specific_hint(initial, calls))
        .unwrap_or_else(|| error.next_step(calls));
    Failure::refused_if(error.is_refusal(), message).hint(Message::from_rendered(&hint))
}

/// Queries the current status of the servers, which takes up to several seconds.
fn query_status(nodes: &Nodes) -> SequencingStatus {
    notice("checking whether the chain is producing blocks ...");
    SequencingStatus::query(nodes)
}
