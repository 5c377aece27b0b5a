//! The answer to what was asked: targets that were tried on a state, and their results.

use std::path::Path;

use serde::Serialize;

use crate::cli::answer::object;
use crate::cli::failure::Verdict;
use crate::gate::{StateCopy, Status, TargetReport, Upgrade};

use super::source::Source;

/// Content of all forms of the answer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Outcome<'a> {
    pub source: &'a Source,
    pub staged: &'a StateCopy,
    pub reports: &'a [TargetReport],
    /// Commands that try releases that were not tried.
    pub next: &'a [String],
}

impl Outcome<'_> {
    /// The answer in one sentence: the releases, the state, and why.
    pub(super) fn verdict(&self) -> String {
        // What is true of several targets is said once.
        let mut groups: Vec<(&TargetReport, Vec<&str>)> = Vec::new();
        for report in self.reports {
            let is_same = |known: &TargetReport| {
                let both = |of: fn(&TargetReport) -> bool| of(known) && of(report);
                both(|it| it.upgrade.is_none()) && (known.outcome, known.why()) == (report.outcome, report.why())
            };
            match groups.iter_mut().find(|(known, _)| is_same(known)) {
                Some((_, names)) => names.push(short(&report.target)),
                None => groups.push((report, vec![short(&report.target)])),
            }
        }
        let said: Vec<String> = groups.iter().map(|(report, names)| self.sentence(report, names)).collect();
        said.join("; ")
    }

    fn sentence(&self, report: &TargetReport, names: &[&str]) -> String {
        let (state, why) = (self.state(), report.why().unwrap_or_default());
        if let Some(Upgrade { from, to, rollback }) = &report.upgrade {
            let (from, to) = (from.to_string(), to.to_string());
            let way = format!("roll {state} from {} to {}", short(&from), short(&to));
            return match report.outcome {
                Status::Passed if *rollback => format!("you can {way} and back"),
                Status::Passed => format!("you can {way}"),
                Status::Failed if report.went_forward() && *rollback => format!("you can {way}, but NOT back: {why}"),
                Status::Failed => format!("you can NOT {way}: {why}"),
                _ => format!("nobody knows whether you can {way}: {why}"),
            };
        }
        let (many, names) = (names.len() > 1, joined(names));
        match report.outcome {
            Status::Passed => {
                format!("{names} {} {state}{}", if many { "accept" } else { "accepts" }, self.besides(report))
            }
            Status::Failed => format!("{names} {} accept {state}: {why}", if many { "do NOT" } else { "does NOT" }),
            _ => format!("{names} {} NOT tried on {state}: {why}", if many { "were" } else { "was" }),
        }
    }

    /// The state, and how many of its servers were there.
    fn state(&self) -> String {
        let (here, all) = (self.staged.nodes.len(), self.staged.members.servers.len());
        let here = if here < all { format!(" with {here} of {all} servers") } else { String::new() };
        self.source.words() + &here
    }

    /// What must be known about a target that accepts it.
    fn besides(&self, report: &TargetReport) -> String {
        let sequences = report.checks.iter().any(|check| check.name == "sequencing") && self.staged.head.is_none();
        let later = if sequences { ", and sequences after `handover`" } else { "" };
        let chain = if report.chain.is_some() { ", and makes blocks with a copy on a chain of its own" } else { "" };
        format!("{later}{chain}")
    }

    /// The answer for programs; `state_dir` is none when the state was made for this.
    #[allow(non_camel_case_types, reason = "each value of an `object!` has a type with the name of its key")]
    pub(super) fn json(&self, state_dir: Option<&Path>) -> impl Serialize {
        object! {
            state_dir: state_dir.map(Path::to_string_lossy),
            state: self.source.words(),
            servers: &self.staged.members.servers,
            started: &self.staged.nodes,
            first_leaders: &self.staged.candidates,
            unsafe_head: self.staged.head.as_ref().map(|(head, _)| head),
            moved: &self.staged.moved,
            verdict: self.verdict(),
            #[serde(flatten)]
            if_any: (!self.next.is_empty()).then_some(object! { next: self.next }),
            targets: self.reports,
        }
    }

    pub(super) fn status(&self) -> Verdict {
        let any = |status| self.reports.iter().any(|report| report.outcome == status);
        match (any(Status::Failed), any(Status::Unknown)) {
            (true, _) => Verdict::Bad,
            (false, true) => Verdict::Inconclusive,
            (false, false) => Verdict::Fine,
        }
    }
}

/// `a, b and c`.
fn joined(names: &[&str]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        names => names.concat(),
    }
}

/// Name of a target for people.
pub(super) fn short(target: &str) -> &str {
    target.strip_prefix("op-conductor:").unwrap_or(target)
}
