//! Creates a recovery plan from the inputs, and runs the safety checks on it.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use super::Error;
use super::checks::foreign_inputs::find_foreign_inputs;
use super::checks::lost_blocks::{first_replayable_index, keeps_all_blocks};
use super::checks::networks::check_same_network;
use super::checks::safety_checks::{DraftPlan, PlanRemedy, choose_plan_remedy};
use super::choices::head_choice::{ExecutionClient, HeadChoice, SeenBlocks, choose_head};
use super::choices::members::{Members, build_cluster_spec};
use super::choices::snapshot_position::choose_snapshot_position;
use super::classification::chain_evidence::ClientTip;
use super::classification::quorum_coverage::Coverage;
use super::classification::{Classification, ClassifiedInput};
use super::inputs::input::Input;
use super::plan_file::{
    Override, PlanFile, PlannedHead, PlannedInput, PlannedSource, describe_servers,
};
use crate::clients::{
    ClientAddress, ClientFit, KnownBlocks, ObservedClient, Rollback, check_server_ids, observe,
    observe_again, observe_branches, require_bare_answer,
};
use crate::other_leader::find_other_leader;
use crate::payload::Release;
use crate::plan::Plan;
use crate::report::{Finding, Severity, apply_allow_list};
use crate::text::trim_pasted;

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
    /// An execution client that the caller has queried, to compare the unsafe head with.
    pub client: Option<ExecutionClient>,
    /// The release of op-conductor that will run on the recovered state.
    pub release: Option<Release>,
    /// The name of the recovered network. The plan is refused if an input has another (RECOVER-021).
    pub network: Option<&'a str>,
    /// The ids of the safety checks to override.
    pub allow: &'a [String],
    /// The clients to query. The plan keeps their blocks, or is refused. Without a block from one of
    /// them or from [`PlanOptions::client`], the plan does not promise that nothing is lost.
    pub clients: &'a [ClientAddress],
    /// Directories whose cluster is queried for a leader, if an op-conductor of this host uses one
    /// of them. Planning changes no state, so another leader is only a warning (GUARD-013).
    pub check_leader_of: &'a [PathBuf],
}

impl<'a> PlanOptions<'a> {
    /// Returns options with the default leader, which override no safety check and do not use the
    /// network.
    pub fn new(members: &'a Members, head: &'a HeadChoice) -> PlanOptions<'a> {
        PlanOptions {
            members,
            leader: None,
            head,
            client: None,
            release: None,
            network: None,
            allow: &[],
            clients: &[],
            check_leader_of: &[],
        }
    }
}

/// The results of a plan's safety checks. [`PlanOutcome::accepted_file`] returns the plan itself.
#[derive(Debug)]
pub struct PlanOutcome {
    /// The plan, even if it is refused. To apply or store it, use [`PlanOutcome::accepted_file`].
    pub(crate) file: PlanFile,
    /// The findings of the safety checks, most severe first. An overridden check is a warning.
    pub findings: Vec<Finding>,
    /// The ids of the safety checks that refuse the plan.
    pub refused_by: Vec<&'static str>,
    /// The next step, if the plan is refused.
    pub(crate) remedy: Option<PlanRemedy>,
    /// Each client that was queried, and how it compares with the planned head.
    pub(crate) clients: Vec<(ObservedClient, ClientFit)>,
    /// The clients that have blocks which the plan discards.
    pub(crate) rollbacks: Vec<Rollback>,
}

impl PlanOutcome {
    /// Returns the plan if it may be applied.
    ///
    /// # Errors
    /// Fails with [`Error::Refused`] if a safety check has failed and was not overridden.
    pub fn accepted_file(&self) -> Result<&PlanFile, Error> {
        if self.refused_by.is_empty() {
            return Ok(&self.file);
        }
        Err(Error::Refused {
            refused_by: self.refused_by.clone(),
            findings: self.findings.clone(),
        })
    }
}

/// Plans the recovery of a cluster. The same inputs, options and answers of the clients always
/// give the same plan.
///
/// # Errors
/// Fails if no plan is possible. If the safety checks refuse the plan, their findings are
/// returned, and [`PlanOutcome::accepted_file`] fails.
///
/// # Example
/// This recovers the state in `state_dir` without the member `n3`.
///
/// ```
/// use op_conductor_init::recover::{
///     self, ApplyOptions, Destination, HeadChoice, MemberChanges, Members, PlanOptions,
/// };
/// # use std::time::Duration;
/// # use op_conductor_init::cluster::{ClusterSpec, SpecText};
/// # use op_conductor_init::{durable::Root, generate, plan::Plan};
/// # let temp = tempfile::tempdir()?;
/// # let state_dir = temp.path().join("raft-state");
/// # let spec = ClusterSpec::parse(&SpecText::new("n1:50050,n2:50050,n3:50050", "n1,n2,n3", "n1"))?;
/// # let root = Root::open(&state_dir, None, Duration::ZERO)?;
/// # let block = include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v3.ssz"));
/// # generate::write(&Plan::new(&spec).with_payload(block), root, &Default::default())?;
///
/// let mut changes = MemberChanges::default();
/// changes.remove.push("n3".to_owned());
/// let members = Members::Changed(changes);
/// let mut options = PlanOptions::new(&members, &HeadChoice::Base(None));
/// // These servers have never run, so they cannot prove that no block is lost.
/// let allow = ["RECOVER-001".to_owned()];
/// options.allow = &allow;
///
/// let planned = recover::plan(recover::read_inputs(&[&state_dir])?.list, &options)?;
/// let file = planned.accepted_file()?;
///
/// let destination = Destination::InPlace(&state_dir);
/// let applied = recover::apply(file, destination, &ApplyOptions::default())?;
/// assert_eq!(applied.servers.len(), 2);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub fn plan(mut inputs: Vec<Input>, options: &PlanOptions<'_>) -> Result<PlanOutcome, Error> {
    let leader_dirs: Vec<&Path> = options
        .check_leader_of
        .iter()
        .map(PathBuf::as_path)
        .collect();
    let other_leader = find_other_leader(&leader_dirs, &[]);
    let clients = observe_clients(&inputs, options)?;

    // An input that is dropped as a duplicate can still name another network.
    let network_finding = check_same_network(&inputs, requested_network(options));
    sort_and_deduplicate(&mut inputs);
    let mut draft = draft_plan(&inputs, &clients, options)?;

    let mut findings = Vec::from_iter(network_finding);
    findings.extend(draft.run_safety_checks(options.release));
    let refused_by = apply_allow_list(&mut findings, options.allow, |finding| {
        finding.severity == Severity::Error
    });

    // The head can drop a block that a quorum has, and another input can contradict the quorum.
    let head = (&draft.chosen_head.head).into();
    let comparison = draft.seen.compare_clients(&draft.chosen_head.head);
    if !keeps_all_blocks(&draft.seen, head) {
        draft
            .coverage
            .withdraw_promise(comparison.highest_advance());
    }
    let remedy = choose_plan_remedy(
        &refused_by,
        other_leader.as_ref(),
        first_replayable_index(&draft.seen, head),
        &comparison,
    );
    let client_fits = comparison.fits();
    let rollbacks = comparison.rollbacks();
    let file = build_plan_file(draft, options, recorded_overrides(&findings, options.allow))?;

    // This warning is added last, because the plan file must not depend on the host that wrote it.
    if let Some(leader) = other_leader {
        let mut warning = leader.to_finding();
        warning.severity = Severity::Warning;
        findings.insert(0, warning);
    }
    Ok(PlanOutcome {
        file,
        findings,
        refused_by,
        remedy,
        clients: client_fits,
        rollbacks,
    })
}

/// Returns the requested name of the network as `generate` would record it.
fn requested_network<'a>(options: &PlanOptions<'a>) -> Option<&'a str> {
    options
        .network
        .map(trim_pasted)
        .filter(|name| !name.is_empty())
}

/// Queries the clients for their latest blocks, and for those that relate them to the `inputs`.
fn observe_clients(
    inputs: &[Input],
    options: &PlanOptions<'_>,
) -> Result<Vec<ObservedClient>, Error> {
    let mut clients = observe(options.clients);
    require_bare_answer(&clients)?;
    if !clients.is_empty() {
        observe_branches(&mut clients, &known_blocks(inputs, options.head));
    }
    // The head can be the latest block of any server's client. A bare URL provides it by itself.
    for client in clients.iter_mut().filter(|client| client.server.is_some()) {
        client.fetch_payload();
    }
    observe_again(&mut clients);

    if let Some(queried) = options.client {
        clients.insert(0, ObservedClient::from_latest(&queried.head));
    }
    Ok(clients)
}

/// Returns the blocks of the `inputs`, and the block that the caller provides as the `head`.
fn known_blocks(inputs: &[Input], head: &HeadChoice) -> KnownBlocks {
    let tips = inputs.iter().filter_map(|input| Some(input.tip()?.number));
    let stored = inputs.iter().flat_map(|input| input.recent_blocks.iter());
    KnownBlocks {
        heights: tips
            .chain(head.given_block().map(|block| block.number))
            .collect(),
        hashes: stored
            .clone()
            .flat_map(|block| [block.hash, block.parent_hash])
            .collect(),
        oldest_height: stored.map(|block| block.number.saturating_sub(1)).min(),
    }
}

/// Decides on the source server, the snapshot's position, the members, the unsafe head and the
/// initial leader.
fn draft_plan<'a>(
    inputs: &'a [Input],
    clients: &'a [ObservedClient],
    options: &PlanOptions<'a>,
) -> Result<DraftPlan<'a>, Error> {
    debug_assert!(
        inputs.is_sorted_by_key(|input| Reverse(input.facts.last)),
        "ties are broken by the order of the inputs"
    );
    let classification = Classification::new(inputs, ClientTip::find_highest(clients))?;
    let source = classification.source;
    let foreign_inputs = find_foreign_inputs(&classification)?;
    let snapshot = choose_snapshot_position(&classification)?;
    let members = options.members.resolve(classification.members.as_ref())?;

    // The client of any former member still counts.
    let old_members = source.facts().members().unwrap_or_default();
    let known = members.servers.iter().chain(&old_members.servers);
    check_server_ids(options.clients, known.map(|server| server.id.as_str()))?;

    let mut seen = SeenBlocks::new(inputs, &classification, clients);
    let chosen_head = choose_head(&seen, options.head);
    if let Ok(chosen) = &chosen_head {
        seen.ancestry.index_chain((&chosen.head).into());
    }
    let ready_voters = match &chosen_head {
        Ok(chosen) => seen.compare_clients(&chosen.head).ready_voters(&members),
        // An error in the members is reported first, so that it is found without a head too.
        Err(_) => Vec::new(),
    };
    let spec = build_cluster_spec(
        &members,
        options.leader,
        &ready_voters,
        &source,
        inputs,
        snapshot.term,
    )?;
    Ok(DraftPlan {
        inputs,
        foreign_inputs,
        coverage: Coverage::new(&classification),
        classification,
        snapshot,
        spec,
        chosen_head: chosen_head?,
        seen,
    })
}

/// Describes the draft as a plan file, with the hashes of the state that it would write.
fn build_plan_file(
    draft: DraftPlan<'_>,
    options: &PlanOptions<'_>,
    overrides: Vec<Override>,
) -> Result<PlanFile, Error> {
    let DraftPlan {
        inputs,
        classification,
        coverage,
        snapshot,
        spec,
        chosen_head,
        ..
    } = draft;
    let source = classification.source;
    let servers = describe_servers(&Plan::recovered(&spec, snapshot.index, &chosen_head.bytes)?)?;
    Ok(PlanFile {
        format: PlanFile::FORMAT.to_owned(),
        format_version: PlanFile::VERSION,
        tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        network: requested_network(options)
            .or_else(|| inputs.iter().find_map(|input| input.network.as_deref()))
            .map(str::to_owned),
        inputs: classification.inputs.iter().map(describe_input).collect(),
        source_server: PlannedSource {
            id: source.id().to_owned(),
            path: source.input.path.display().to_string(),
            term: source.term,
            index: source.index,
        },
        coverage,
        members_before: classification.members.unwrap_or_default().servers,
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
        release: options.release.map(|release| release.name.to_owned()),
        overrides,
        servers,
    })
}

/// Sorts the inputs with the most up-to-date log first, and removes those that were passed twice.
/// The plan then does not depend on the order of the arguments.
fn sort_and_deduplicate(inputs: &mut Vec<Input>) {
    inputs.sort_by_cached_key(|input| {
        (
            Reverse(input.facts.last),
            input.facts.id.clone(),
            input.origin as u8,
            input.is_origin_unknown,
            input.block_evidence,
            input.path.clone(),
        )
    });
    inputs.dedup_by(|next, previous| {
        let is_duplicate =
            next.origin == previous.origin && next.facts.describes_same_state(&previous.facts);
        if is_duplicate && previous.network.is_none() {
            previous.network = next.network.take();
        }
        is_duplicate
    });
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

fn describe_input(classified: &ClassifiedInput<'_>) -> PlannedInput {
    let ClassifiedInput { input, trust, .. } = classified;
    PlannedInput {
        origin: input.origin,
        path: input.path.display().to_string(),
        network: input.network.clone(),
        uncounted: trust.exclusion().map(ToString::to_string),
        facts: input.facts.clone(),
    }
}
