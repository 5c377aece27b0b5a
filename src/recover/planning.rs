//! Creates a recovery plan from the inputs, and runs the safety checks on it.

use std::cmp::Reverse;

use super::facts::Position;
use super::foreign_inputs::find_foreign_inputs;
use super::head_choice::{ChosenHead, ExecutionClient, HeadChoice, choose_head};
use super::input::Input;
use super::members::{Members, build_cluster_spec};
use super::plan_file::{
    Override, PlanFile, PlannedBase, PlannedHead, PlannedInput, describe_servers,
};
use super::quorum_coverage::{Coverage, exclusion_reason};
use super::snapshot_position::choose_snapshot_position;
use super::source_server::SourceServer;
use super::{Error, safety_checks};
use crate::cluster::ClusterSpec;
use crate::payload::Release;
use crate::plan::Plan;
use crate::raft::Index;
use crate::report::{Finding, Severity, apply_allow_list};

/// Options of [`plan()`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PlanOptions<'a> {
    /// The members of the recovered cluster.
    pub members: &'a Members,
    /// The id of the initial leader. The default is the source server or, if that will not be a
    /// voter, another voter that has an input.
    pub leader: Option<&'a str>,
    /// Where the unsafe head comes from.
    pub head: &'a HeadChoice,
    /// An execution client to compare the unsafe head with.
    pub client: Option<ExecutionClient>,
    /// The release of op-conductor that will run on the recovered state.
    pub release: Option<Release>,
    /// The ids of the safety checks to override.
    pub allow: &'a [String],
}

impl<'a> PlanOptions<'a> {
    /// Returns options with the default leader, and with no safety check overridden.
    pub fn new(members: &'a Members, head: &'a HeadChoice) -> PlanOptions<'a> {
        PlanOptions {
            members,
            leader: None,
            head,
            client: None,
            release: None,
            allow: &[],
        }
    }
}

/// A recovery plan and the results of its safety checks.
#[derive(Debug)]
pub struct PlanOutcome {
    /// The plan.
    pub file: PlanFile,
    /// The findings of the safety checks, most severe first. An overridden check is a warning.
    pub findings: Vec<Finding>,
    /// The ids of the safety checks that refuse the plan.
    pub refused_by: Vec<&'static str>,
}

/// A plan, with the details that the command line needs to choose a next step.
#[derive(Debug)]
pub(crate) struct Assessment {
    pub(crate) planned: PlanOutcome,
    /// Index of the first block that execution clients can replay, if the plan would lower the
    /// head needlessly.
    pub(crate) replay_from: Option<Index>,
}

/// Plans the recovery of a cluster. The same inputs and options always give the same plan.
///
/// # Errors
/// Fails if no plan is possible. A failed safety check is not an error, and is reported in
/// [`PlanOutcome::findings`].
pub fn plan(inputs: Vec<Input>, options: &PlanOptions<'_>) -> Result<PlanOutcome, Error> {
    Ok(assess(inputs, options)?.planned)
}

/// Plans a recovery as [`plan()`] does, and returns further details.
pub(crate) fn assess(
    mut inputs: Vec<Input>,
    options: &PlanOptions<'_>,
) -> Result<Assessment, Error> {
    sort_and_deduplicate(&mut inputs);
    let draft = DraftPlan::new(&inputs, options)?;

    let mut findings = draft.run_safety_checks(options);
    let refused_by = apply_allow_list(&mut findings, options.allow, |finding| {
        finding.severity == Severity::Error
    });

    let replay_from = draft.replay_from;
    let file = draft.into_file(
        options.release,
        recorded_overrides(&findings, options.allow),
    )?;
    Ok(Assessment {
        planned: PlanOutcome {
            file,
            findings,
            refused_by,
        },
        replay_from,
    })
}

/// The decisions of a plan, before they are checked.
struct DraftPlan<'a> {
    inputs: &'a [Input],
    /// The inputs that may belong to another cluster.
    foreign_inputs: Vec<&'a Input>,
    source: SourceServer<'a>,
    coverage: Coverage,
    snapshot: Position,
    spec: ClusterSpec,
    chosen_head: ChosenHead,
    /// See [`Assessment::replay_from`].
    replay_from: Option<Index>,
}

impl<'a> DraftPlan<'a> {
    fn new(inputs: &'a [Input], options: &PlanOptions<'_>) -> Result<DraftPlan<'a>, Error> {
        let source = choose_source(inputs)?;
        let coverage = Coverage::new(&source, inputs);
        let foreign_inputs = find_foreign_inputs(inputs, &source)?;
        let snapshot = choose_snapshot_position(inputs, &source)?;
        let members = options.members.resolve(&source)?;
        let spec = build_cluster_spec(&members, options.leader, &source, inputs, snapshot.term)?;
        let chosen_head = choose_head(&source, inputs, options.head)?;
        let replay_from = safety_checks::first_replayable_index(&source, &chosen_head.head);
        Ok(DraftPlan {
            inputs,
            foreign_inputs,
            source,
            coverage,
            snapshot,
            spec,
            chosen_head,
            replay_from,
        })
    }

    /// Returns the findings of all safety checks, before any is overridden.
    fn run_safety_checks(&self, options: &PlanOptions<'_>) -> Vec<Finding> {
        let DraftPlan {
            inputs,
            source,
            coverage,
            spec,
            ..
        } = self;
        let head = &self.chosen_head.head;
        let mut findings = Vec::new();

        findings.extend(safety_checks::check_quorum(coverage, source));
        findings.extend(safety_checks::check_split_brain(
            coverage, source, inputs, spec,
        ));
        findings.extend(safety_checks::check_leader_has_state(inputs, spec));

        findings.extend(safety_checks::check_head_not_lowered(
            source,
            head,
            self.replay_from,
        ));
        // With a quorum, a block that the source lacks was never committed.
        let uses_source_head = matches!(options.head, HeadChoice::Base(_));
        if uses_source_head && !coverage.covered {
            findings.extend(safety_checks::check_no_higher_block(source, head, inputs));
        }
        findings.extend(safety_checks::check_release_decodes_head(
            head,
            options.release,
        ));
        if let Some(client) = options.client {
            findings.extend(safety_checks::check_execution_client(head, client));
        }

        findings.extend(safety_checks::check_members_reachable(spec));
        findings.extend(safety_checks::check_not_rolled_back(source, inputs));
        findings.extend(safety_checks::check_inputs_intact(source, inputs));
        findings.extend(safety_checks::check_servers_stopped(inputs));
        findings.extend(safety_checks::check_origins_known(coverage, source, inputs));
        if let Some(error) = &self.chosen_head.hash_error {
            findings.push(safety_checks::corrupt_head_finding(source, error));
        }
        for input in &self.foreign_inputs {
            findings.push(safety_checks::foreign_input_finding(source, input));
        }
        findings
    }

    fn into_file(
        self,
        release: Option<Release>,
        overrides: Vec<Override>,
    ) -> Result<PlanFile, Error> {
        let DraftPlan {
            inputs,
            source,
            coverage,
            snapshot,
            spec,
            chosen_head,
            ..
        } = self;
        let servers =
            describe_servers(&Plan::recovered(&spec, snapshot.index, &chosen_head.bytes)?)?;
        Ok(PlanFile {
            format: PlanFile::FORMAT.to_owned(),
            format_version: PlanFile::VERSION,
            tool_version: env!("CARGO_PKG_VERSION").to_owned(),
            inputs: inputs
                .iter()
                .map(|input| describe_input(input, &source, inputs))
                .collect(),
            base: PlannedBase {
                id: source.id().to_owned(),
                path: source.input.path.display().to_string(),
                term: source.term,
                index: source.index,
            },
            coverage,
            members_before: source.facts().members().unwrap_or_default().servers,
            members: spec.configuration().servers.clone(),
            leader: spec.leader().id.clone(),
            head: PlannedHead::new(
                &chosen_head.head,
                &chosen_head.bytes,
                chosen_head.description,
            ),
            index: snapshot.index,
            term: snapshot.term,
            page_size: PlanFile::PAGE_SIZE,
            release: release.map(|release| release.name.to_owned()),
            overrides,
            servers,
        })
    }
}

/// Sorts the inputs with the most up-to-date log first, and removes those that were passed twice.
/// The plan then does not depend on the order of the arguments.
fn sort_and_deduplicate(inputs: &mut Vec<Input>) {
    inputs.sort_by_cached_key(|input| {
        (
            Reverse(input.facts.last_log_id()),
            input.facts.id.clone(),
            input.origin as u8,
            input.is_origin_unknown,
            input.path.clone(),
        )
    });
    inputs.dedup_by(|next, previous| {
        next.origin == previous.origin && next.facts.describes_same_state(&previous.facts)
    });
}

/// Chooses the input with the most up-to-date log.
///
/// If that input is corrupt, rolled back, or recovered but unused, the best healthy input replaces
/// it in two cases:
///
/// - The healthy voters are a quorum. Entries that only the other input has were then never
///   committed.
/// - The healthy input has advanced since the other was recovered. That recovery then did not reach
///   all servers, and the cluster continued without it.
fn choose_source(inputs: &[Input]) -> Result<SourceServer<'_>, Error> {
    let most_up_to_date = SourceServer::find(inputs)?;
    if let Some(healthy) = most_up_to_date.healthy_alternative(inputs)
        && (Coverage::new(&healthy, inputs).covered || most_up_to_date.was_overtaken_by(&healthy))
    {
        return Ok(healthy);
    }
    Ok(most_up_to_date)
}

/// Returns the findings whose ids are in `allow`, as the plan file records them.
fn recorded_overrides(findings: &[Finding], allow: &[String]) -> Vec<Override> {
    findings
        .iter()
        .filter(|finding| allow.iter().any(|id| id.eq_ignore_ascii_case(finding.id)))
        .map(|finding| Override {
            id: finding.id.to_owned(),
            message: finding.message.clone(),
        })
        .collect()
}

fn describe_input(input: &Input, source: &SourceServer<'_>, inputs: &[Input]) -> PlannedInput {
    PlannedInput {
        origin: input.origin,
        path: input.path.display().to_string(),
        uncounted: exclusion_reason(input, source, inputs).map(|reason| reason.to_string()),
        facts: input.facts.clone(),
    }
}
