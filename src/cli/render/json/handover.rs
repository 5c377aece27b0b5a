//! The JSON output of `handover`.

use std::time::Duration;

use serde::Serialize;

use crate::cli::failure::ErrorJson;
use crate::handover::{HandoverOutcome, PlannedCalls, Step};
use crate::payload::Hash;

/// The output of `handover`.
#[derive(Default, Serialize)]
pub(crate) struct HandoverOutput<'a> {
    is_done: bool,
    first_block: Option<FirstBlock>,
    /// The steps that were executed. A dry run has only observations.
    steps: Vec<ExecutedStep<'a>>,
    /// The RPC calls that a dry run would make. A real run has none.
    calls: Vec<PlannedCall<'a>>,
    /// The voters of the new cluster that the handover is not known to resume.
    unlisted_voters: Vec<&'a str>,
    error: Option<ErrorJson>,
}

impl<'a> HandoverOutput<'a> {
    /// Returns the output of a dry run.
    pub(crate) fn from_dry_run(
        steps: &'a [Step],
        calls: &'a PlannedCalls,
        unlisted_voters: Vec<&'a str>,
    ) -> Self {
        let calls = calls
            .iter()
            .map(|(url, method)| PlannedCall { url, method })
            .collect();
        HandoverOutput {
            steps: steps.iter().map(ExecutedStep::new).collect(),
            calls,
            unlisted_voters,
            ..HandoverOutput::default()
        }
    }

    /// Returns the output of a handover that completed.
    pub(crate) fn from_success(
        steps: &'a [Step],
        done: &HandoverOutcome,
        unlisted_voters: Vec<&'a str>,
    ) -> Self {
        HandoverOutput {
            is_done: true,
            unlisted_voters,
            first_block: Some(FirstBlock {
                number: done.block.number,
                hash: done.block.hash,
                gap_ms: milliseconds(done.gap),
            }),
            steps: steps.iter().map(ExecutedStep::new).collect(),
            ..HandoverOutput::default()
        }
    }

    /// Returns the output of a handover that was refused, was rolled back or is incomplete.
    pub(crate) fn from_error(steps: &'a [Step], error: ErrorJson) -> Self {
        HandoverOutput {
            steps: steps.iter().map(ExecutedStep::new).collect(),
            error: Some(error),
            ..HandoverOutput::default()
        }
    }
}

/// The first block of the new sequencer.
#[derive(Serialize)]
struct FirstBlock {
    number: u64,
    hash: Hash,
    /// The time between the previous block and this one.
    gap_ms: u64,
}

/// An action on one server, and its result.
#[derive(Serialize)]
struct ExecutedStep<'a> {
    /// The time since the start of the handover.
    elapsed_ms: u64,
    url: &'a str,
    /// The name of the action, such as an RPC method.
    what: &'a str,
    result: &'a str,
}

impl<'a> ExecutedStep<'a> {
    fn new(step: &'a Step) -> Self {
        ExecutedStep {
            elapsed_ms: milliseconds(step.elapsed),
            url: &step.url,
            what: step.what,
            result: &step.result,
        }
    }
}

/// An RPC call that the handover would make.
#[derive(Serialize)]
struct PlannedCall<'a> {
    url: &'a str,
    method: &'a str,
}

fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
