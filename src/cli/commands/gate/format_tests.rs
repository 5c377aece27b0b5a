//! Crosses every outcome of `gate` with every format. tests/it/status/report_formats.rs does the same
//! with the program, for the outcomes that need no containers.

use super::outcome::GateOutcome;
use super::state_source::TestedState;
use super::{github, html, junit, markdown, text};
use crate::cli::render::verbosity::Verbosity;
use crate::cluster::{ClusterSpec, SpecText};
use crate::gate::ExampleResult::{
    FailedCheck, FailedOldBoot, FailedRollback, IgnoredSigterm, IgnoredVariable, InconclusiveCheck,
    InconsistentState, OmittedCheck, RemovedMetric, SkippedCheck, UpstreamChanges, Warning,
};
use crate::gate::{ExampleResult, Job, SampleBlock, StateCopy, Status, TargetReport};
use crate::plan::Plan;

/// The results of a job, and the exit status by default and with `--fail-on warning`.
const CASES: [(&[ExampleResult], u8, u8); 17] = [
    (&[], 0, 0),
    (&[OmittedCheck], 0, 0),
    (&[UpstreamChanges], 0, 0),
    (&[FailedOldBoot], 1, 1),
    (&[Warning], 0, 1),
    (&[SkippedCheck], 0, 1),
    (&[IgnoredSigterm], 0, 1),
    (&[FailedCheck], 1, 1),
    (&[FailedRollback], 1, 1),
    (&[InconsistentState], 1, 1),
    (&[RemovedMetric], 1, 1),
    (&[RemovedMetric, IgnoredVariable], 1, 1),
    (&[RemovedMetric, FailedCheck], 1, 1),
    (&[RemovedMetric, Warning], 1, 1),
    (&[RemovedMetric, InconclusiveCheck], 1, 1),
    (&[InconclusiveCheck], 2, 2),
    (&[Warning, InconclusiveCheck], 2, 2),
];

fn sample_state() -> StateCopy {
    let spec = ClusterSpec::parse(&SpecText::new("a:1,b:1,c:1", "a,b,c", "a")).unwrap();
    StateCopy::from_plan(&Plan::new(&spec).with_payload(SampleBlock::CURRENT.envelope)).unwrap()
}

fn boot() -> Job {
    Job::Boot("fork:new".parse().unwrap())
}

fn upgrade() -> Job {
    Job::Upgrade("fork:old..fork:new".parse().unwrap())
}

/// Returns an upgrade between releases that the table describes.
fn known_upgrade() -> Job {
    Job::Upgrade("v0.9.4..v0.9.9".parse().unwrap())
}

fn outcome<'a>(copy: &'a StateCopy, reports: &'a [TargetReport]) -> GateOutcome<'a> {
    GateOutcome {
        tested_state: &TestedState::Sample,
        copy,
        backup_age: None,
        html_path: None,
        reports,
        suggested_commands: &[],
        interrupt: None,
    }
}

/// Asserts that every format shows the verdict of `exit_status`, and the reason of the last target.
fn assert_formats_agree(outcome: &GateOutcome<'_>, exit_status: u8) {
    let headline = outcome.headline();
    let (words, status): (&[&str], _) = match exit_status {
        0 => (&["OK", "WARNING"], Status::Passed),
        1 => (&["FAILED"], Status::Failed),
        _ => (&["INCOMPLETE"], Status::Unknown),
    };
    let has_passed = exit_status == 0;
    assert_eq!(
        outcome.exit_verdict().exit_code(),
        exit_status,
        "{headline}"
    );
    assert!(words.iter().any(|word| headline.starts_with(word)));
    let mentions_success = headline.contains("accept") || headline.contains("passed");
    assert_eq!(mentions_success, has_passed, "{headline}");

    let report = outcome.reports.last().unwrap();
    assert_eq!(report.outcome, status, "{headline}");
    assert_eq!(report.failure_reason().is_none(), has_passed, "{headline}");

    let text = text::render(outcome, Verbosity::Normal);
    assert!(text.starts_with(&headline), "{text}");
    let markdown = markdown::render(outcome);
    assert!(markdown.starts_with(&format!("## gate: {headline}")));

    let json = serde_json::json!(outcome.json_output(None));
    assert_eq!(json["outcome"], status.as_str(), "{headline}");

    let annotations = github::annotations(outcome);
    assert_eq!(annotations.contains("::error"), !has_passed, "{headline}");
    let [_, (_, failed_targets)] = github::outputs(outcome);
    assert_eq!(failed_targets.is_empty(), has_passed, "{headline}");

    let xml = junit::render(outcome, None).unwrap();
    let junit = quick_junit::Report::deserialize_from_str(&xml).unwrap();
    assert_eq!(junit.failures > 0, exit_status == 1, "{xml}");
    assert_eq!(junit.failures + junit.errors == 0, has_passed, "{xml}");

    let page = html::render(outcome);
    let (header, _) = page.split_once("</header>").unwrap();
    assert!(header.contains(&format!("<h1 class=\"{}\">", status.as_str())));

    // The text wraps its lines.
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    let json = json.to_string();
    for blocker in &report.blockers {
        for output in [&text, &markdown, &json, &annotations, &xml, header] {
            assert!(output.contains(&blocker.description), "{output}");
        }
    }
}

#[test]
fn every_format_has_the_verdict_and_the_reason_of_every_outcome() {
    let copy = sample_state();
    for (results, default_status, strict_status) in CASES {
        for (fails_on_warnings, exit_status) in [(false, default_status), (true, strict_status)] {
            for job in [boot(), upgrade()] {
                let reports = [
                    TargetReport::example(&boot(), &copy, &[], fails_on_warnings),
                    TargetReport::example(&job, &copy, results, fails_on_warnings),
                ];
                assert_formats_agree(&outcome(&copy, &reports), exit_status);
                assert_formats_agree(&outcome(&copy, &reports[1..]), exit_status);
            }
        }
    }
}

#[test]
fn headline_says_what_failed() {
    let copy = sample_state();
    let mut headlines = String::new();
    for (job, results) in [
        (boot(), &[FailedCheck][..]),
        (boot(), &[InconsistentState]),
        (boot(), &[IgnoredVariable]),
        (boot(), &[SkippedCheck, Warning]),
        (boot(), &[InconclusiveCheck]),
        (upgrade(), &[FailedOldBoot]),
        (upgrade(), &[FailedCheck]),
        (upgrade(), &[FailedRollback]),
        (upgrade(), &[RemovedMetric, IgnoredVariable]),
    ] {
        let reports = [TargetReport::example(&job, &copy, results, true)];
        headlines += &(outcome(&copy, &reports).headline() + "\n");
    }
    insta::assert_snapshot!(headlines, @r"
    FAILED: fork:new fails the check transfer
    FAILED: the sample cluster is inconsistent, so the test of fork:new was not completed (check members)
    FAILED: fork:new has a breaking change: env:PORT
    FAILED: fork:new ran the checks, but with warnings (--fail-on warning): a server starts paused (and 1 more)
    INCOMPLETE: fork:new could not be tested: Docker hangs
    FAILED: the old release fork:old fails the check boot, so the upgrade to fork:new was not tested
    FAILED: the new release fork:new fails the check transfer, in the upgrade from fork:old
    FAILED: the rollback from fork:new to fork:old fails the check rollback
    FAILED: the rolling upgrade from fork:old to fork:new has 2 breaking changes: metric:up and env:PORT
    ");
}

#[test]
fn no_flag_is_offered_if_a_check_has_failed_too() {
    let copy = sample_state();
    let results = [RemovedMetric, IgnoredVariable, FailedCheck];
    let reports = [TargetReport::example(&upgrade(), &copy, &results, false)];
    let text = text::render(&outcome(&copy, &reports), Verbosity::Normal);
    assert!(
        text.contains("the metric up is gone") && !text.contains("--accept"),
        "{text}"
    );
}

#[test]
fn each_breaking_change_has_its_own_flag_and_the_reason_has_one_for_all() {
    let copy = sample_state();
    let results = [RemovedMetric, IgnoredVariable];
    let reports = [TargetReport::example(&upgrade(), &copy, &results, false)];
    let text = text::render(&outcome(&copy, &reports), Verbosity::Normal);
    for flag in ["metric:up\n", "env:PORT\n", "metric:up,env:PORT\n"] {
        assert!(text.contains(&format!("--accept={flag}")), "{text}");
    }
    let reason = reports[0].failure_reason().unwrap();
    assert!(reason.ends_with("--accept=metric:up,env:PORT"), "{reason}");
    assert!(!reports[0].upgrade_passed());
}

#[test]
fn reports_name_the_network_or_else_the_state() {
    let mut copy = sample_state();
    let reports = [TargetReport::example(&boot(), &copy, &[], false)];
    let state_dir = Some(std::path::Path::new("chains/a"));
    let xml = junit::render(&outcome(&copy, &reports), state_dir).unwrap();
    assert!(xml.contains("classname=\"chains/a: fork:new\""), "{xml}");

    copy.network = Some("chain-a".to_owned());
    let outcome = outcome(&copy, &reports);
    let xml = junit::render(&outcome, state_dir).unwrap();
    assert!(xml.contains("classname=\"chain-a: fork:new\""), "{xml}");
    let json = serde_json::json!(outcome.json_output(None));
    assert_eq!(json["network"], "chain-a");
    for output in [
        text::render(&outcome, Verbosity::Normal),
        markdown::render(&outcome),
        html::render(&outcome),
    ] {
        assert!(output.contains("chain-a"), "{output}");
    }
}

#[test]
fn headline_counts_the_checks_only_if_some_were_left_out() {
    let copy = sample_state();
    let mut headlines = String::new();
    for results in [&[][..], &[OmittedCheck], &[OmittedCheck, SkippedCheck]] {
        let reports = [TargetReport::example(&boot(), &copy, results, false)];
        headlines += &(outcome(&copy, &reports).headline() + "\n");
    }
    insta::assert_snapshot!(headlines, @r"
    OK: fork:new accepts the sample cluster
    OK: fork:new accepts the sample cluster (only 1 of 2 checks)
    WARNING: fork:new accepts the sample cluster (only 1 of 3 checks; quorum not tested)
    ");
}

#[test]
fn headline_omits_a_reason_that_is_too_long_for_it() {
    let copy = sample_state();
    let mut report = TargetReport::example(&boot(), &copy, &[InconclusiveCheck], false);
    report.blockers[0].description = "output of a build ".repeat(20);
    let reports = [report];
    let outcome = outcome(&copy, &reports);
    assert!(!outcome.headline().contains("output"));
    assert!(text::render(&outcome, Verbosity::Normal).contains("Docker hangs"));
}

/// Returns the report of a passed upgrade from v0.9.4 to v0.9.9, with a fixed date.
fn upgrade_report(copy: &StateCopy, results: &[ExampleResult]) -> TargetReport {
    let mut report = TargetReport::example(&known_upgrade(), copy, results, false);
    report.start_time = jiff::Timestamp::UNIX_EPOCH;
    report
}

#[test]
fn text_of_an_upgrade_says_what_was_tested_and_what_changes() {
    let copy = sample_state();
    let reports = [upgrade_report(&copy, &[UpstreamChanges, OmittedCheck])];
    let text = text::render(&outcome(&copy, &reports), Verbosity::Normal);
    insta::assert_snapshot!(text.replace(env!("CARGO_PKG_VERSION"), "VERSION"));
}

#[test]
fn text_html_and_markdown_have_the_same_three_parts() {
    let copy = sample_state();
    let reports = [upgrade_report(&copy, &[UpstreamChanges, OmittedCheck])];
    let outcome = outcome(&copy, &reports);
    for output in [
        text::render(&outcome, Verbosity::Normal),
        markdown::render(&outcome),
        html::render(&outcome),
    ] {
        let output = Vec::from_iter(output.split_whitespace()).join(" ");
        let positions = [
            "passed, including the rollback",
            "What was tested",
            "1970-01-01",
            "chain id 901",
            "e3b0c44298fc1c14",
            "simulated",
            "1 of 2 passed",
            "What changes",
            "Your settings use OP_CONDUCTOR_ROLLUP_CONFIG",
            "op_conductor_rpc_server_requests_total",
            "--override.interop",
            "subscribers of flashblocks",
            "1 March 2027",
            "What would prevent a rollback to v0.9.4",
            "What was not tested",
            "vote (omitted by",
        ]
        .map(|part| output.find(part).expect(part));
        assert!(positions.is_sorted(), "{output}");
    }
    for markup in [markdown::render(&outcome), html::render(&outcome)] {
        assert!(markup.contains("&lt;settings"), "{markup}");
    }
}

#[test]
fn removed_metrics_are_annotated_however_many_warnings_there_are() {
    let copy = sample_state();
    let reports = [upgrade_report(
        &copy,
        &[UpstreamChanges, Warning, Warning, Warning, Warning],
    )];
    let annotations = github::annotations(&outcome(&copy, &reports));
    let second = annotations.lines().nth(1).unwrap();
    assert!(second.starts_with("::notice"), "{annotations}");
    assert_eq!(second.matches("op_conductor_rpc_server_").count(), 5);
}

#[test]
fn flags_that_the_run_has_compared_replace_those_of_the_table() {
    let copy = sample_state();
    for (results, lists_the_flag) in [(&[][..], true), (&[UpstreamChanges], false)] {
        let rows = upgrade_report(&copy, results).change_rows();
        let mut descriptions = rows.iter().map(|row| &row.description);
        let is_listed = descriptions.any(|text| text.contains("--rpc.http-body-limit-mb"));
        assert_eq!(is_listed, lists_the_flag, "{rows:#?}");
    }
}

#[test]
fn upgrade_between_unknown_versions_claims_nothing_about_the_stored_format() {
    let copy = sample_state();
    let reports = [TargetReport::example(&upgrade(), &copy, &[], false)];
    let markdown = markdown::render(&outcome(&copy, &reports));
    assert!(markdown.contains("has no data") && !markdown.contains("Unchanged"));
}
