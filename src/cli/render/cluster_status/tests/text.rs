//! Tests of the text output.

use insta::assert_snapshot;

use super::{IDS, conductor, halted, healthy, op_node, report, text_of};
use crate::cli::render::cluster_status::{
    ClusterReport, render_one_line, render_text, render_text_without_steps,
};
use crate::cli::render::verbosity::Verbosity;
use crate::host::{StartupStage, VisibilityGap};
use crate::status::observation::{
    Backend, ChainProgress, LocalServer, NoResponse, Observations, PortState, ProxyState,
    StateCondition, Vantage,
};

/// Returns a cluster in each state, some of them for several reasons.
fn examples() -> Vec<Observations> {
    let mut cut_off = healthy(&IDS);
    cut_off.vantage = Vantage::MemberHost;
    cut_off.servers[2].local = Some(LocalServer {
        pid: Some(7),
        state: StateCondition::Present,
        ..LocalServer::new(StartupStage::Listening)
    });
    cut_off.servers[2].op_node = op_node(false);
    conductor(&mut cut_off.servers[2]).leader_id = None;

    let mut unreachable = healthy(&IDS);
    unreachable.servers[1].conductor = Err(NoResponse::Timeout);

    let mut split_brain = healthy(&IDS);
    split_brain.servers[1].op_node = op_node(true);

    let mut standby = halted(&IDS);
    standby.chain = healthy(&IDS).chain;

    let mut no_proxy = healthy(&IDS);
    no_proxy.servers[0].proxy = ProxyState::Disabled;
    no_proxy.servers[0].op_node = Backend::NotVisible;
    no_proxy.chain.progress = ChainProgress::Unknown;

    vec![
        healthy(&IDS),
        cut_off,
        unreachable,
        halted(&IDS),
        split_brain,
        standby,
        no_proxy,
    ]
}

/// Returns a halted cluster with more problems than the text lists by default.
fn many_problems() -> Observations {
    let mut observations = halted(&IDS);
    observations.servers[0].execution_client = Backend::Failed(NoResponse::BackendError);
    observations.servers[1].op_node = Backend::Failed(NoResponse::Refused);
    conductor(&mut observations.servers[1]).leader_id = None;
    observations.servers[2].conductor = Err(NoResponse::Timeout);
    observations
}

#[test]
fn each_state_has_a_headline_a_table_and_a_step() {
    let texts: Vec<String> = examples().into_iter().map(text_of).collect();
    assert_snapshot!(texts.join("\n---\n\n"));
}

/// Asserts that a report fits in 80 columns and 21 lines: 20 for the text, and one for a command.
#[track_caller]
fn assert_fits_on_one_screen(text: &str) {
    assert!(text.lines().count() <= 21, "{text}");
    assert!(
        text.lines().all(|line| line.chars().count() <= 80),
        "{text}"
    );
}

#[test]
fn three_servers_fit_on_one_screen() {
    for observations in examples().into_iter().chain([many_problems()]) {
        assert_fits_on_one_screen(&text_of(observations));
    }
}

#[test]
fn transfer_step_fits_on_one_screen_while_a_voter_is_down() {
    let mut observations = halted(&IDS);
    for server in &mut observations.servers {
        conductor(server).is_paused = Some(false);
        conductor(server).is_healthy = Some(false);
    }
    observations.servers[1].conductor = Err(NoResponse::Timeout);

    let text = text_of(observations);
    let unwrapped = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(unwrapped.contains("End a blocked transfer"), "{text}");
    assert_fits_on_one_screen(&text);
}

#[test]
fn omitted_problems_are_counted_and_verbose_shows_them() {
    let reports = [report(many_problems())];
    let normal = render_text(&reports, Verbosity::Normal);
    assert!(normal.contains("Add --verbose to see "), "{normal}");

    let verbose = render_text(&reports, Verbosity::Verbose);
    let unwrapped = verbose.split_whitespace().collect::<Vec<_>>().join(" ");
    for problem in &reports[0].status().unwrap().problems {
        assert!(
            unwrapped.contains(&problem.to_string()),
            "{problem}: {verbose}"
        );
    }
    assert!(verbose.contains("10.9.0.1:50050"), "{verbose}");
}

#[test]
fn every_server_has_a_row_and_long_ids_are_not_cut() {
    let ids: Vec<String> = (0..30)
        .map(|number| format!("{number:02}'{}", "x".repeat(57)))
        .collect();
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let text = text_of(halted(&ids));
    for id in ids {
        assert!(
            text.lines().any(|line| line.starts_with(id)),
            "{id}: {text}"
        );
    }
    assert!(
        text.lines().all(|line| line.chars().count() <= 80),
        "{text}"
    );
}

#[test]
fn server_id_cannot_start_a_line() {
    let text = text_of(halted(&["a", "b\nHEALTHY: forged", "c"]));
    assert!(
        !text.lines().any(|line| line.starts_with("HEALTHY")),
        "{text}"
    );
}

#[test]
fn clusters_are_named_if_there_are_several() {
    let reports = [
        report(halted(&IDS)),
        ClusterReport::new("other".to_owned(), healthy(&IDS), None),
    ];
    let text = render_text(&reports, Verbosity::Normal);
    assert!(
        text.contains("\nCluster: main\n") && text.contains("\nCluster: other\n"),
        "{text}"
    );
    assert!(reports[0].urgency() > reports[1].urgency());

    let without_steps = render_text_without_steps(&reports, Verbosity::Normal);
    assert!(
        text.contains("Next step") && !without_steps.contains("Next step"),
        "{without_steps}"
    );
}

#[test]
fn host_without_a_conductor_says_what_is_hidden() {
    let texts = [None, Some(&VisibilityGap::HiddenUsers)].map(|gap| {
        render_text(
            &[ClusterReport::for_host_without_conductor(gap)],
            Verbosity::Normal,
        )
    });
    assert_snapshot!(texts.join("\n---\n\n"));
}

#[test]
fn servers_with_only_an_open_raft_port_are_listed_with_the_tried_address() {
    let mut observations = healthy(&IDS);
    for follower in &mut observations.servers[1..] {
        follower.rpc.is_derived = true;
        follower.conductor = Err(NoResponse::Refused);
        follower.raft_port = PortState::Open;
    }
    assert_snapshot!("private_rpc", text_of(observations));
}

#[test]
fn readme_and_monitoring_guide_show_a_real_report() {
    let mut observations = healthy(&["n1", "n2", "n3"]);
    conductor(&mut observations.servers[2]).leader_id = None;
    for server in &mut observations.servers {
        server.version = Some("v0.9.4".to_owned());
    }
    let text = text_of(observations);
    let guide = include_str!("../../../../../docs/guides/monitoring.md");
    assert!(guide.contains(&text), "{text}");
    let readme = include_str!("../../../../../README.md");
    assert!(readme.contains(&text), "{text}");
}

#[test]
fn servers_are_sorted_by_id() {
    let text = text_of(healthy(&["n2", "n3", "n1"]));
    let ids = text.lines().filter_map(|line| line.split(' ').next());
    let ids: Vec<&str> = ids
        .filter(|id| id.len() == 2 && id.starts_with('n'))
        .collect();
    assert_eq!(ids, ["n1", "n2", "n3"], "{text}");
}

#[test]
fn headline_says_that_two_voters_have_no_fault_tolerance() {
    let text = text_of(healthy(&["n1", "n2"]));
    assert!(
        text.starts_with("HEALTHY") && text.contains("without fault tolerance"),
        "{text}"
    );
}

#[test]
fn cluster_takes_one_line_only_if_all_its_problems_have_been_reported() {
    let mut observations = healthy(&["n1", "n2", "n3"]);
    conductor(&mut observations.servers[2]).leader_id = None;
    let degraded = report(observations);
    assert_eq!(
        render_one_line(&degraded, &["n3"]).unwrap(),
        "The chain is producing blocks (2 of 3 voters ready, 2 required).\n"
    );
    assert_eq!(render_one_line(&degraded, &["n2"]), None);
    assert_eq!(render_one_line(&report(halted(&IDS)), &IDS), None);
}
