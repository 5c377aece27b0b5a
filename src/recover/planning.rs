//! One decision for all servers, made of what is left of them.

use super::facts::{Facts, History};
use super::input::Input;
use super::members::{Members, cluster};
use super::plan_file::{
    Override, PlanFile, PlannedBase, PlannedHead, PlannedInput, planned_servers,
};
use super::quorum_coverage::{Coverage, exclusion};
use super::source_server::{Base, above_everything, ranked};
use super::stored_heads::{Client, HeadChoice, WhichHead};
use super::{Error, safety_checks as guard};
use crate::cluster::have_common_member;
use crate::payload::{Envelope, EnvelopeError, Head, Release};
use crate::plan::Plan;
use crate::raft::Index;
use crate::report::{Finding, Severity, judge};

/// Options for the recovered cluster.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct PlanOptions<'a> {
    /// Its members.
    pub members: &'a Members,
    /// Id of the named leader: without one the base's server, or another one that is here when
    /// that won't be a voter.
    pub leader: Option<&'a str>,
    /// Its head.
    pub head: &'a HeadChoice,
    /// Latest block of an execution client, to compare the head with.
    pub client: Option<Client>,
    /// The release of op-conductor that will run on it.
    pub release: Option<Release>,
    /// Ids of findings that don't refuse it.
    pub allow: &'a [String],
}

impl<'a> PlanOptions<'a> {
    /// The members and the head as they are, or as given; nothing is allowed.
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

/// A plan, and what speaks against it.
#[derive(Debug)]
pub struct Planned {
    /// The plan.
    pub file: PlanFile,
    /// Findings against it, the worst first. What is allowed is a warning.
    pub findings: Vec<Finding>,
    /// Ids of the findings that refuse it.
    pub refused_by: Vec<&'static str>,
}

/// Plans the recovery of a cluster. The same inputs and options give the same plan.
///
/// # Errors
/// Fails if no plan is possible. What only speaks against one is in [`Planned::findings`].
pub fn plan(inputs: Vec<Input>, options: &PlanOptions<'_>) -> Result<Planned, Error> {
    Ok(assess(inputs, options)?.planned)
}

/// A plan, with the details that the command line needs to choose a next step.
#[derive(Debug)]
pub(crate) struct Assessment {
    pub(crate) planned: Planned,
    /// Index of the first block that execution clients can replay, if the plan would lower the
    /// head needlessly.
    pub(crate) replay_from: Option<Index>,
}

/// Plans a recovery as [`plan()`] does.
pub(crate) fn assess(inputs: Vec<Input>, options: &PlanOptions<'_>) -> Result<Assessment, Error> {
    let inputs = ranked(inputs);
    let base = Base::find(&inputs)?;
    let of_sound = base
        .sound(&inputs)
        .map(|base| (Coverage::new(&base, &inputs), base));
    let (coverage, base) = match of_sound {
        Some((coverage, sound)) if coverage.covered || base.was_left_behind(&sound) => {
            (coverage, sound)
        }
        _ => (Coverage::new(&base, &inputs), base),
    };
    let strangers = strangers(&inputs, &base)?;
    let (index, term) = above_everything(&inputs, &base)?;
    let spec = cluster(
        &options.members.after(&base)?,
        options.leader,
        &base,
        &inputs,
        term,
    )?;
    let chosen = choose_head(&base, &inputs, options.head)?;
    let head = &chosen.head;
    let is_unsure = !coverage.covered && matches!(options.head, HeadChoice::Base(_));
    let replay_from = guard::replay_start(&base, head);
    let single = [
        guard::coverage(&coverage, &base),
        guard::reachable(&coverage, &base, &inputs, &spec),
        guard::absent_leader(&inputs, &spec),
        guard::lower_head(&base, head, replay_from),
        guard::higher_elsewhere(&base, head, &inputs).filter(|_| is_unsure),
        guard::unreadable(head, options.release),
        options
            .client
            .and_then(|client| guard::client(head, client)),
    ];
    let several = [
        guard::unreached(&spec),
        guard::rolled_back(&base, &inputs),
        guard::damage(&base, &inputs),
        guard::running(&inputs),
        guard::unknown_origin(&coverage, &base, &inputs),
    ];
    let mut findings: Vec<Finding> = single
        .into_iter()
        .flatten()
        .chain(several.concat())
        .collect();
    findings.extend(
        chosen
            .wrong_hash
            .as_ref()
            .map(|error| guard::wrong_hash(&base, error)),
    );
    findings.extend(
        strangers
            .into_iter()
            .map(|input| guard::foreign_input(&base, input)),
    );
    let refused_by = judge(&mut findings, options.allow, |finding| {
        finding.severity == Severity::Error
    });
    let allowed = findings.iter().filter(|finding| {
        options
            .allow
            .iter()
            .any(|id| id.eq_ignore_ascii_case(finding.id))
    });
    let (id, path) = (
        base.input.facts.id.clone(),
        base.input.path.display().to_string(),
    );
    let file = PlanFile {
        format: PlanFile::FORMAT.to_owned(),
        format_version: PlanFile::VERSION,
        tool_version: env!("CARGO_PKG_VERSION").to_owned(),
        inputs: inputs
            .iter()
            .map(|input| planned_input(input, &base, &inputs))
            .collect(),
        base: PlannedBase {
            id,
            path,
            term: base.term,
            index: base.index,
        },
        coverage,
        members_before: base.input.facts.members().unwrap_or_default().servers,
        members: spec.configuration().servers.clone(),
        leader: spec.leader().id.clone(),
        head: PlannedHead::new(head, &chosen.bytes, chosen.source.clone()),
        index,
        term,
        page_size: PlanFile::PAGE_SIZE,
        release: options.release.map(|release| release.name.to_owned()),
        overrides: allowed
            .map(|it| Override {
                id: it.id.to_owned(),
                message: it.message.clone(),
            })
            .collect(),
        servers: planned_servers(&Plan::recovered(&spec, index, &chosen.bytes)?)?,
    };
    Ok(Assessment {
        planned: Planned {
            file,
            findings,
            refused_by,
        },
        replay_from,
    })
}

/// Inputs that may be of another cluster than the base's, of which backups and collected facts say
/// less than directories do. A recovery may have given all members other addresses.
///
/// # Errors
/// Fails if one is of another cluster for sure: its log began with other members.
fn strangers<'a>(inputs: &'a [Input], base: &Base<'_>) -> Result<Vec<&'a Input>, Error> {
    let known = |input: &Input| {
        let at = input
            .facts
            .configuration
            .clone()
            .filter(|at| !at.configuration.servers.is_empty())?;
        (input.facts.history != History::Recovered).then_some((at.index, at.configuration))
    };
    let Some((first, members)) = known(base.input) else {
        return Ok(Vec::new());
    };
    let mut found = Vec::new();
    for input in inputs {
        let Some((index, others)) = known(input) else {
            continue;
        };
        if (index, first) == (Index(1), Index(1)) && !others.has_same_members(&members) {
            let (id, here, there) = (
                &base.input.facts.id,
                input.path.display(),
                base.input.path.display(),
            );
            let reason = format!(
                "{here} belongs to a different cluster than {id} in {there}, because the members in their first log entries differ"
            );
            return Err(Error::TwoClusters {
                id: input.facts.id.clone(),
                reason,
            });
        }
        if !have_common_member(&others, &members) {
            found.push(input);
        }
    }
    Ok(found)
}

/// The head that was chosen.
struct Chosen {
    bytes: Vec<u8>,
    head: Head,
    source: String,
    /// Reason why its content isn't the block that it claims to be.
    wrong_hash: Option<EnvelopeError>,
}

fn choose_head(base: &Base<'_>, inputs: &[Input], choice: &HeadChoice) -> Result<Chosen, Error> {
    let id = &base.input.facts.id;
    let (bytes, source, is_given) = match choice {
        HeadChoice::Given { bytes, source } => (bytes.clone(), source.clone(), true),
        HeadChoice::Client { bytes, source } => match child_in(base, bytes)? {
            Some(child) => (
                child,
                format!(
                    "the highest block of {id}, which is the child of the latest block of {source}"
                ),
                false,
            ),
            None => (bytes.clone(), source.clone(), true),
        },
        HeadChoice::Base(None) if let Some(higher) = higher_than_damaged(base, inputs) => {
            let from = format!(
                "the highest block of {}, because {id} is corrupt and has a lower block",
                higher.facts.id
            );
            (
                higher.head(WhichHead::Highest)?.ok_or(Error::NoHead)?,
                from,
                false,
            )
        }
        HeadChoice::Base(which) => {
            let which = which.map_or_else(|| clear_head(&base.input.facts), Ok)?;
            let from = format!(
                "the {} block of {id}",
                if which == WhichHead::Last {
                    "last"
                } else {
                    "highest"
                }
            );
            (base.input.head(which)?.ok_or(Error::NoHead)?, from, false)
        }
    };
    let fail = |source_of| Error::Head {
        from: source.clone(),
        source: source_of,
    };
    let head = Head::peek(&bytes).map_err(|error| fail(error.into()))?;
    let envelope = Envelope::decode(&bytes).map_err(fail)?;
    // Who gives one has decided whether its hash is checked.
    let wrong_hash = if is_given {
        None
    } else {
        envelope.check_hash().err()
    };
    Ok(Chosen {
        bytes,
        head,
        source,
        wrong_hash,
    })
}

/// The input with the highest block, if the base is damaged and has a lower one: it may have lost
/// that.
fn higher_than_damaged<'a>(base: &Base<'_>, inputs: &'a [Input]) -> Option<&'a Input> {
    let number = |input: &Input| input.facts.head.as_ref().map(|head| head.number);
    let sound = inputs.iter().filter(|input| input.facts.damage.is_empty());
    let highest = sound.max_by_key(|input| number(input))?;
    (!base.input.facts.damage.is_empty() && number(highest) > number(base.input)).then_some(highest)
}

/// The base's highest block, if it is the child of this one.
fn child_in(base: &Base<'_>, parent: &[u8]) -> Result<Option<Vec<u8>>, Error> {
    let Ok(parent) = Head::peek(parent) else {
        return Ok(None);
    };
    let is_child = |bytes: &Vec<u8>| {
        Head::peek(bytes)
            .is_ok_and(|stored| stored.hash != parent.hash && stored.sequences_on(&parent))
    };
    Ok(base.input.head(WhichHead::Highest)?.filter(is_child))
}

/// The highest block, if it is the last one too: releases with reorg recovery take the last.
fn clear_head(facts: &Facts) -> Result<WhichHead, Error> {
    match (&facts.head, &facts.last_head) {
        (Some(highest), Some(last)) => Err(Error::UnclearHead {
            highest: highest.number,
            last: last.number,
        }),
        _ => Ok(WhichHead::Highest),
    }
}

fn planned_input(input: &Input, base: &Base<'_>, inputs: &[Input]) -> PlannedInput {
    PlannedInput {
        origin: input.origin,
        path: input.path.display().to_string(),
        uncounted: exclusion(input, base, inputs).map(|exclusion| exclusion.to_string()),
        facts: input.facts.clone(),
    }
}
