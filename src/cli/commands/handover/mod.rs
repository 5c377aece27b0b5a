//! `handover`: moves sequencing from one op-node to another.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use clap::Args;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::cli::args::secret::Secret;
use crate::cli::args::shared::FormatOption;
use crate::cli::args::unsafe_head::endpoint_of;
use crate::cli::args::values::{
    Format, {self},
};
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json as answer;
use crate::cli::render::next_steps::{
    next_steps, {self},
};
use crate::cli::render::output::{notice, print, print_json};
use crate::cli::render::text::{ResultWord, paragraph, result_line, table};
use crate::handover::nodes::{Conductor, OpNode};
use crate::handover::{
    Calls, Done, Error, Limits, Nodes, Now, Step, Survey, Watcher, {self},
};
use crate::head::Endpoint;

/// op-conductor looks at its sequencer every few seconds, and after a halt it needs some blocks.
const HEALTH: Duration = Duration::from_secs(60);

/// The op-nodes cannot tell whether an earlier run completed the handover or the flags are swapped.
const ALREADY_ACTIVE: &str = "The op-node in --to is already the active sequencer. If it is the old sequencer, swap --from and --to, and run the command again.";

const HELP: &str = "\
Examples:
  Hand over from a single sequencer to the leader of a new cluster:
    op-conductor-init handover \\
      --from http://seq-0.example:9545 --to http://seq-1.example:9545 \\
      --conductor http://seq-1.example:8547 \\
      --follower http://seq-2.example:8547

  To roll back, swap --from and --to, and keep the other flags.

  To move to another cluster, pass the op-conductor of --to with --conductor,
  and every other op-conductor of both clusters with --follower.

The complete migration procedure is in docs/guides/migrate-to-ha.md.

Exit status:
  0  the new op-node is the active sequencer, or the dry run passed
  1  refused or rolled back; the old op-node is still the active sequencer
  2  a server is unreachable, or the handover is incomplete; the error message
     shows the active sequencer and the next step";

/// Move sequencing from one op-node to another without halting the chain
///
/// The command first checks both op-nodes and the op-conductors. It then stops the old sequencer,
/// starts the new sequencer on the same block, and waits until both op-nodes have the first new
/// block. If one of these steps fails or you press Ctrl-C, the old sequencer is restarted. The two
/// sequencers are never active at the same time. If the command is killed, run it again to complete
/// the handover.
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

    /// HTTP header to send to every op-node and op-conductor, as 'Name: value'. Can be repeated
    #[arg(long, value_name = "HEADER")]
    rpc_header: Vec<Secret>,

    /// Time to wait for the new sequencer before the old sequencer is restarted
    #[arg(long, value_name = "TIME", default_value = "5s", value_parser = values::duration)]
    timeout: Duration,

    /// Run all checks and list the planned RPC calls without changing anything
    #[arg(long)]
    dry_run: bool,

    #[command(flatten)]
    format: FormatOption,
}

/// Prints steps for people as they come, keeps them for programs, and hears signals.
struct Listener {
    format: Format,
    steps: Mutex<Vec<Step>>,
    /// Number of the signal that came; 0 when none did.
    signal: Arc<AtomicUsize>,
}

impl Listener {
    /// Signals end a dry run as they do any program.
    fn new(format: Format, is_dry: bool) -> std::io::Result<Listener> {
        let signal = Arc::default();
        for number in [SIGHUP, SIGINT, SIGTERM].into_iter().filter(|_| !is_dry) {
            let value = usize::try_from(number).unwrap_or_default();
            signal_hook::flag::register_usize(number, Arc::clone(&signal), value)?;
        }
        Ok(Listener {
            format,
            steps: Mutex::default(),
            signal,
        })
    }

    fn signal(&self) -> Option<i32> {
        i32::try_from(self.signal.load(Ordering::Relaxed))
            .ok()
            .filter(|signal| *signal != 0)
    }
}

impl Watcher for Listener {
    fn step(&self, step: &Step) {
        let mut steps = self.steps.lock().unwrap_or_else(PoisonError::into_inner);
        // A call that is repeated gets the same answer many times.
        if steps.last().is_some_and(|last| {
            (&last.url, last.what, &last.result) == (&step.url, step.what, &step.result)
        }) {
            return;
        }
        if self.format == Format::Text {
            notice(format_args!(
                "{:7.2} s  {}  {}: {}",
                step.elapsed.as_secs_f32(),
                step.url,
                step.what,
                step.result
            ));
        }
        steps.push(step.clone());
    }

    fn is_interrupted(&self) -> bool {
        self.signal().is_some()
    }
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let nodes = self.nodes()?;
        let listener = Listener::new(self.format.get(), self.dry_run).map_err(Failure::unable)?;
        let survey = match Survey::of(&nodes) {
            Err(error) if self.dry_run => return Err(failure(&error, &nodes, None)),
            Err(error) => return self.answer(Err(failure(&error, &nodes, None)), &listener, false),
            Ok(survey) => survey,
        };
        let failure = |error: &Error| failure(error, &nodes, Some(&survey));
        if self.dry_run {
            let calls = handover::calls(&nodes, &survey).map_err(|error| failure(&error))?;
            match self.format.get() {
                Format::Json => print_json(&answer::handover(&calls, &[], None))?,
                Format::Text => print(&dry_run_text(&calls, &Now::of(&nodes)))?,
            }
            return Ok(Verdict::Fine);
        }
        let limits = Limits {
            takeover: self.timeout,
            health: HEALTH,
        };
        let outcome = handover::run(&nodes, &survey, limits, &listener).map_err(|error| {
            match listener.signal() {
                Some(signal) if error.is_interrupted() => failure(&error).by_signal(signal),
                _ => failure(&error),
            }
        });
        self.answer(outcome, &listener, survey.leaves_cluster())
    }

    fn nodes(&self) -> Result<Nodes, Failure> {
        let node = |flag, url| {
            self.endpoint(flag, url)
                .map(|endpoint| OpNode::new(endpoint, self.timeout))
        };
        let conductors = self.conductor.iter().map(|url| ("--conductor", url));
        let conductors = conductors.chain(self.follower.iter().map(|url| ("--follower", url)));
        let conductors = conductors
            .map(|(flag, url)| Ok(Conductor::new(self.endpoint(flag, url)?, self.timeout)));
        Ok(Nodes {
            from: node("--from", &self.from)?,
            to: node("--to", &self.to)?,
            conductors: conductors.collect::<Result<_, Failure>>()?,
        })
    }

    fn endpoint(&self, flag: &'static str, url: &Secret) -> Result<Endpoint, Failure> {
        endpoint_of(flag, url, &self.rpc_header)
    }

    fn answer(
        &self,
        outcome: Result<Done, Failure>,
        listener: &Listener,
        leaves: bool,
    ) -> Result<Verdict, Failure> {
        if self.format.get() == Format::Text {
            return outcome
                .and_then(|done| print(&done_text(&done, leaves)))
                .map(|()| Verdict::Fine);
        }
        let steps = listener
            .steps
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        match outcome {
            Ok(done) => print_json(&answer::handover(&Vec::new(), &steps, Some(Ok(&done))))
                .map(|()| Verdict::Fine),
            Err(failure) => {
                if let Some(answer) = failure.answer() {
                    print_json(&answer::handover(&Vec::new(), &steps, Some(Err(answer))))?;
                }
                Err(failure.after_answer())
            }
        }
    }
}

fn dry_run_text(calls: &Calls, now: &Now) -> String {
    let mut text = result_line(
        ResultWord::Ok,
        "all checks passed (dry run, nothing was changed)",
    );
    text += &current_status(now);
    text += "\nThe handover would make these RPC calls:\n";
    for (url, method) in calls {
        text += &format!("  {method:<22}  {url}\n");
    }
    if !calls
        .iter()
        .any(|(_, method)| *method == "admin_startSequencer")
    {
        text += "\n";
        text += &paragraph(ALREADY_ACTIVE);
    }
    text
}

fn done_text(done: &Done, leaves_cluster: bool) -> String {
    let mut text;
    if done.is_moved {
        text = result_line(ResultWord::Ok, "the new op-node is the active sequencer");
        text += &paragraph(&format!(
            "Its first block, {}, arrived {:.2} s after the previous block.",
            done.block.number,
            done.gap.as_secs_f32()
        ));
    } else {
        text = result_line(ResultWord::Ok, "the active sequencer was not changed");
        text += &paragraph(&format!(
            "{ALREADY_ACTIVE} Otherwise, the handover is complete."
        ));
    }
    if done.is_cluster {
        text += &paragraph(
            "The op-conductors of the new sequencer are resumed, and now select the active sequencer.",
        );
    }
    let steps = remaining_steps(done, leaves_cluster);
    if !steps.is_empty() {
        text += "\n";
        text += &next_steps(&steps);
    }
    text
}

/// Returns what the operator must still do to make a successful handover permanent.
fn remaining_steps(done: &Done, leaves_cluster: bool) -> Vec<next_steps::Step> {
    let mut instructions = Vec::new();
    if !done.is_cluster && !done.is_moved {
        return Vec::new();
    }
    if leaves_cluster {
        instructions.push("Shut down the op-conductors of the old cluster permanently. They are paused now, but after a restart they would start a second sequencer.");
    } else if done.is_cluster {
        instructions.push("Add the old server to the cluster now (docs/guides/migrate-to-ha.md). Until then, the chain halts if one server of the cluster fails, and the old op-node forks the chain if it restarts without --sequencer.stopped.");
    }
    if !done.is_cluster {
        instructions.push(
            "Remove --sequencer.stopped from the flags of the new op-node. Otherwise its next restart halts the chain.",
        );
    }
    instructions
        .into_iter()
        .map(next_steps::Step::new)
        .collect()
}

/// Renders whether the chain is producing blocks, and the status of each server.
fn current_status(now: &Now) -> String {
    let rows = now
        .servers
        .iter()
        .map(|(url, status)| vec![url.clone(), status.clone()]);
    format!(
        "{}\n\n{}",
        now.summary(),
        table(&["SERVER", "STATUS"], rows)
    )
}

/// Converts an error into a failure that also shows the current status of the servers.
///
/// The `survey`, if it was completed, makes some hints more specific.
fn failure(error: &Error, nodes: &Nodes, survey: Option<&Survey>) -> Failure {
    let mut message = error.message();
    // A repeated URL is detected before any server is queried.
    if !matches!(error, Error::OneNode { .. } | Error::OneConductor { .. }) {
        message += "\n";
        message += current_status(&Now::of(nodes)).trim_end();
    }
    let specific_hint = match error {
        Error::BothActive { .. } => survey
            .and_then(Survey::surplus)
            .map(|url| handover::stop_hint(&[url])),
        Error::NoStart { .. } => survey.and_then(Survey::start_hint).map(str::to_owned),
        _ => None,
    };
    Failure::refused_if(error.is_refusal(), anyhow::Error::msg(message))
        .with_hint(specific_hint.or(error.hint()))
}
