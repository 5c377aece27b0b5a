//! Report of the gate: a list of checks for each target.

use std::borrow::Cow;
use std::fmt;
use std::time::Duration;

use quick_junit::{NonSuccessKind, TestCaseStatus, TestSuite};
use serde::Serialize;

use super::target::{Job, Target, Upgrade};
use super::timeline::Moment;
use crate::payload::Head;
use crate::report::junit;

/// Outcome of a check, or of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// As it should be.
    Passed,
    /// Not as it should be.
    Failed,
    /// Not done, because a check before it failed.
    Skipped,
    /// Inconclusive: Docker or an image is missing, or failed.
    Unknown,
}

impl Status {
    /// The word for it.
    pub const fn word(self) -> &'static str {
        match self {
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Skipped => "skipped",
            Status::Unknown => "unknown",
        }
    }
}

/// One check of one target.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Check {
    /// Stable name, such as `first-leader`.
    pub name: Cow<'static, str>,
    /// Its outcome.
    pub outcome: Status,
    /// The observation, in one sentence.
    pub detail: String,
    /// Duration of the check.
    pub seconds: f64,
}

/// An image that was booted.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct BootedImage {
    /// Its name on the daemon.
    pub name: String,
    /// Version that it reports, such as `v0.9.4`; raft alone reports none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
}

impl fmt::Display for BootedImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version.as_ref().map(|version| format!(", which says it is {version}"));
        write!(f, "{}{}", self.name, version.unwrap_or_default())
    }
}

/// Results for one target.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct TargetReport {
    /// The target, by its usual name.
    pub target: String,
    /// The upgrade, if it is one.
    #[serde(skip)]
    pub upgrade: Option<Upgrade>,
    /// The images that were booted: one, or two of an upgrade.
    pub images: Vec<BootedImage>,
    /// Differences between what was built and the release that was asked for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub built_with: Option<String>,
    /// With the real stack, the first block of its chain: the state was put on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<Head>,
    /// Settings of the user's op-conductors that were not used.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unused_settings: Vec<String>,
    /// Known limit of raft itself while both sides of an upgrade run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_limit: Option<&'static str>,
    /// Its outcome.
    pub outcome: Status,
    /// Reason why it is inconclusive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Duration in all.
    pub seconds: f64,
    /// The checks, in their order.
    pub checks: Vec<Check>,
    /// Events of each server, in the order of time.
    pub timeline: Vec<Moment>,
    /// Output of the containers, when something failed.
    #[serde(skip)]
    pub logs: Option<String>,
    /// Name of the network and the label's value, when they were kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
}

impl TargetReport {
    /// A report of this job in which nothing was checked.
    pub(super) fn new(job: &Job) -> TargetReport {
        let upgrade = if let Job::Upgrade(upgrade) = job { Some(upgrade.clone()) } else { None };
        let built_with: Vec<String> = job.targets().into_iter().filter_map(Target::built_with).collect();
        TargetReport {
            target: job.to_string(),
            upgrade,
            images: Vec::new(),
            built_with: (!built_with.is_empty()).then(|| built_with.join("; ")),
            chain: None,
            unused_settings: Vec::new(),
            known_limit: job.known_limit(),
            outcome: Status::Unknown,
            reason: None,
            seconds: 0.0,
            checks: Vec::new(),
            timeline: Vec::new(),
            logs: None,
            kept: None,
        }
    }

    /// Whether the servers were all replaced by those of the other target, whatever came of the way back.
    pub fn went_forward(&self) -> bool {
        let mut steps = self.checks.iter().filter(|check| check.name.starts_with("upgrade-")).peekable();
        steps.peek().is_some() && steps.all(|check| check.outcome == Status::Passed)
    }

    /// Reason why it didn't pass: what was seen in the check that ended it.
    pub fn why(&self) -> Option<&str> {
        let ended = |check: &&Check| matches!(check.outcome, Status::Failed | Status::Unknown);
        self.checks.iter().find(ended).map(|check| check.detail.as_str())
    }

    /// Notes for a reader of the checks, in sentences.
    pub fn notes(&self) -> Vec<String> {
        let chain = self.chain.as_ref().map(|block| {
            format!("from chain on, a copy was put on block {} {} of the stack's own chain", block.number, block.hash)
        });
        let unused = (!self.unused_settings.is_empty())
            .then(|| format!("these settings of yours were not used: {}", self.unused_settings.join(", ")));
        let others = [self.built_with.clone(), self.known_limit.map(str::to_owned), unused];
        chain.into_iter().chain(others.into_iter().flatten()).collect()
    }

    /// The same as a suite of JUnit's. Names of cases are those of the checks, the same in each run; what could not be
    /// checked because of an error is an error itself.
    pub fn to_junit(&self) -> TestSuite {
        let mut suite = TestSuite::new(self.target.as_str());
        suite.set_time(Duration::from_secs_f64(self.seconds));
        for check in &self.checks {
            let status = match check.outcome {
                Status::Passed => TestCaseStatus::success(),
                Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
                Status::Skipped => TestCaseStatus::skipped(),
                Status::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
            };
            let mut case = junit::case(&self.target, &check.name, status, &check.detail);
            case.set_time(Duration::from_secs_f64(check.seconds));
            suite.add_test_case(case);
        }
        suite.system_out = Some(self.notes().join("\n")).filter(|notes| !notes.is_empty()).map(Into::into);
        suite.system_err = self.logs.as_deref().map(Into::into);
        suite
    }
}
