//! Checks state files: gathers the facts that the flags request, and plans the repair.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::cluster_inputs::{ClusterInput, open_inputs, refuse_flags_for_one_cluster};
use super::host_backups::{are_separate_backups, verify_separately};
use super::input_errors::read_failure;
use super::options::CheckOptions;
use super::output::{StateCheckOutcome, write_outcome};
use super::running_members::forecast_drains;
use super::several_clusters::write_outcomes;
use crate::backup::DirectoryUse;
use crate::cli::args::expected::ExpectedCluster;
use crate::cli::args::state_source::StateSource;
use crate::cli::args::values;
use crate::cli::commands::running_cluster::query_local_clusters;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::actions::RenderedPlan;
use crate::cli::render::cluster_status::{self, ClusterReport};
use crate::cli::render::github::CiFormat;
use crate::cli::render::output::print;
use crate::cli::render::output_file::check_distinct_reports;
use crate::cli::render::progress::{ProgressBar, with_spinner};
use crate::cli::render::verbosity::Verbosity;
use crate::cli::repair::{Diagnosis, Invocation, plan_repair};
use crate::host::{ConductorProcess, Processes, StoreUser, Supervisor};
use crate::report::{FindingId, Severity};
use crate::state::Node;
use crate::verify::{
    ClientQuery, ExternalFacts, HostCheck, HostEnvironment, HostProblem, Report, User,
    VolumeForecast, is_hazard, verify_all,
};

/// The results of all checks of the state files, before any running cluster is queried.
struct CheckedState {
    report: Report,
    diagnosis: Diagnosis,
    host: HostFacts,
    /// Whether the unsafe head was compared with execution clients.
    has_clients: bool,
    /// The ids of the servers whose directories are in a backup.
    ids_in_backup: Vec<String>,
}

impl CheckedState {
    /// Diagnoses the complete `report`, and gives its servers the paths that the operator knows.
    fn new(
        mut report: Report,
        sources: &[StateSource],
        host: HostFacts,
        has_clients: bool,
    ) -> CheckedState {
        // The diagnosis reads the directories, and a path inside an archive cannot be read.
        let diagnosis = Diagnosis::new(&report);
        let in_backup = report.servers_in_backup();
        let ids_in_backup = in_backup.iter().map(|node| node.id.clone()).collect();
        for source in sources {
            source.replace_temp_paths_in_nodes(&mut report.nodes);
        }
        CheckedState {
            report,
            diagnosis,
            host,
            has_clients,
            ids_in_backup,
        }
    }
}

/// The facts about the checked directories that come from this host.
struct HostFacts {
    /// The user that op-conductor runs as.
    user: Option<User>,
    /// The process that has the databases open.
    lock_holder: Option<StoreUser>,
    /// The systemd services that start op-conductor on the directories, by server id.
    services: BTreeMap<String, String>,
    /// The volumes, if `--preflight` was given.
    volumes: Option<Vec<VolumeForecast>>,
}

/// The op-conductors of this host.
#[derive(Clone, Copy)]
pub(super) struct LocalConductors<'a> {
    /// Those that use the checked directories.
    pub checked: &'a [ConductorProcess],
    pub all: &'a [ConductorProcess],
    pub processes: &'a Processes,
}

/// Checks the state in `dirs`, and writes all requested output.
pub(super) fn check(
    options: &CheckOptions,
    format: CiFormat,
    dirs: &[PathBuf],
    local: LocalConductors<'_>,
) -> Result<Verdict, Failure> {
    check_distinct_reports(options.junit.as_deref(), options.html.as_deref())?;
    let expected = options.read_expected()?;
    let client_query = ClientQuery::start(options.clients.clients()?)?;
    // An unpacked backup is deleted when its source is dropped, so the sources live until the end.
    let inputs = open_inputs(options, dirs)?;
    let check = StateCheck {
        options,
        format,
        expected: expected.as_ref(),
    };
    let [input] = inputs.as_slice() else {
        return check.run_separately(&inputs, local);
    };
    let (state, clusters) = check.gather(&input.sources, client_query, local)?;
    let outcome = check.conclude(input, state, local, &clusters);
    write_outcome(options, format, &outcome, &input.dirs)?;
    Ok(outcome.verdict)
}

/// The parts of a check that are the same for every cluster.
struct StateCheck<'a> {
    options: &'a CheckOptions,
    format: CiFormat,
    expected: Option<&'a ExpectedCluster>,
}

impl StateCheck<'_> {
    /// Checks each of several clusters alone, and writes all requested output.
    fn run_separately(
        &self,
        inputs: &[ClusterInput],
        local: LocalConductors<'_>,
    ) -> Result<Verdict, Failure> {
        refuse_flags_for_one_cluster(self.options, inputs)?;
        let mut states = Vec::new();
        let mut running = Vec::new();
        for input in inputs {
            let checked = input.select_conductors(local.checked);
            let own = LocalConductors {
                checked: &checked,
                ..local
            };
            let (state, clusters) =
                self.gather(&input.sources, ClientQuery::start(Vec::new())?, own)?;
            states.push(state);
            running.push((checked, clusters));
        }
        let mut outcomes = Vec::new();
        for ((input, state), (checked, clusters)) in inputs.iter().zip(states).zip(&running) {
            let own = LocalConductors { checked, ..local };
            outcomes.push(self.conclude(input, state, own, clusters));
        }
        write_outcomes(self.options, self.format, inputs, &outcomes)
    }

    /// Verifies the files of one cluster, and queries the running clusters that use them.
    fn gather(
        &self,
        sources: &[StateSource],
        client_query: ClientQuery,
        local: LocalConductors<'_>,
    ) -> Result<(CheckedState, Vec<ClusterReport>), Failure> {
        let options = self.options;

        // Gather the facts. The other queries need to know which servers the files belong to.
        let has_separate_backups = are_separate_backups(sources);
        let files = if has_separate_backups {
            verify_separately(sources, options.release)
        } else {
            read_state(options, sources)
        };
        let mut files = match files {
            Ok(files) => files,
            Err(failure) => {
                if self.format == CiFormat::Text {
                    print_running_clusters(local)?;
                }
                return Err(failure);
            }
        };
        let unmet_expectations = match self.expected {
            Some(expected) => expected.compare(&files)?,
            None => Vec::new(),
        };
        let (host, host_check) = inspect_host(
            options,
            &files.nodes,
            sources,
            local.checked,
            local.processes,
        )?;
        let clients = client_query.finish(&files)?;
        // Separate backups have been compared with their manifests already.
        if !has_separate_backups {
            let usage = match host.lock_holder {
                Some(_) => DirectoryUse::Running,
                None => DirectoryUse::Unknown,
            };
            for source in sources {
                source.compare_with_manifest(usage, &mut files)?;
            }
        }

        // Derive the findings, the forecast and the repair from them.
        // A client may be ahead of separate backups, so it does not confirm their unsafe head.
        let has_clients = !clients.is_empty() && !has_separate_backups;
        let report = files.with_facts(ExternalFacts {
            unmet_expectations,
            host: host_check,
            clients,
        });
        let state = CheckedState::new(report, sources, host, has_clients);

        // The peers of a stopped server are queried only to improve a repair. A preflight check never
        // queries them, because the start of op-conductor waits for it.
        let mut queried = local.checked.to_vec();
        if state.report.counts().errors == 0 || options.preflight {
            queried.retain(|conductor| conductor.pid.is_some());
        }
        Ok((state, query_local_clusters(&queried, local.processes)))
    }

    /// Returns the outcome for the checked `state` of `input`.
    fn conclude<'a>(
        &self,
        input: &ClusterInput,
        state: CheckedState,
        local: LocalConductors<'_>,
        clusters: &'a [ClusterReport],
    ) -> StateCheckOutcome<'a> {
        let sources = input.sources.iter();
        let state_dirs = sources.map(|source| source.display_path.clone()).collect();
        let mut outcome = conclude(self.options, state, state_dirs, local, clusters);
        if are_separate_backups(&input.sources) {
            outcome.other_backup_count = input.sources.len() - 1;
        }
        outcome
    }
}

/// Returns the outcome for the verified `files` of local op-conductors, whose `clusters` have
/// already been queried.
pub(super) fn conclude_local<'a>(
    options: &CheckOptions,
    files: Report,
    local: LocalConductors<'_>,
    clusters: &'a [ClusterReport],
) -> Result<StateCheckOutcome<'a>, Failure> {
    let state_dirs = files.nodes.iter().map(|node| node.path.clone()).collect();
    let (host, host_check) =
        inspect_host(options, &files.nodes, &[], local.checked, local.processes)?;
    let report = files.with_facts(ExternalFacts {
        unmet_expectations: Vec::new(),
        host: host_check,
        clients: Vec::new(),
    });
    let state = CheckedState::new(report, &[], host, false);
    Ok(conclude(options, state, state_dirs, local, clusters))
}

/// Reads and verifies the state of all `sources`.
fn read_state(options: &CheckOptions, sources: &[StateSource]) -> Result<Report, Failure> {
    let paths: Vec<&Path> = sources.iter().map(StateSource::path).collect();
    verify_all(&paths, options.release, &ProgressBar::bytes("verify")).map_err(read_failure)
}

/// Prints the status of the op-conductors that run on directories which cannot be read.
fn print_running_clusters(local: LocalConductors<'_>) -> Result<(), Failure> {
    let mut running = local.checked.to_vec();
    running.retain(|conductor| conductor.pid.is_some());
    let clusters = query_local_clusters(&running, local.processes);
    print(&cluster_status::render_text(&clusters, Verbosity::Normal))
}

/// Inspects this host, and checks whether op-conductor can start on `nodes` here.
///
/// Without `--preflight`, an obstacle is an error only if it affects one of the `conductors`,
/// because the directories may be copies.
fn inspect_host(
    options: &CheckOptions,
    nodes: &[Node],
    sources: &[StateSource],
    conductors: &[ConductorProcess],
    processes: &Processes,
) -> Result<(HostFacts, Option<HostCheck>), Failure> {
    let lock_holders = processes.lock_holders(nodes.iter().map(|node| node.path.as_path()));
    let user = options
        .user
        .clone()
        .or_else(|| conductors.iter().find_map(conductor_user));

    let mut volumes = None;
    let check = if options.preflight {
        let host = HostEnvironment::local(nodes, options.user.clone()).map_err(Failure::new)?;
        volumes = Some(host.forecast(nodes));
        let locks = nodes
            .iter()
            .map(|node| {
                let lock = processes.database_lock(&node.id, &node.path, &lock_holders);
                (node.id.clone(), lock)
            })
            .collect();
        Some(HostCheck::preflight(&host, nodes, &locks).with_flags(nodes, conductors))
    } else if sources.iter().any(StateSource::is_unpacked) {
        // No server will start on the temporary directory of an unpacked backup.
        None
    } else {
        HostCheck::local_errors(nodes, user.clone(), |problem| {
            conductors
                .iter()
                .any(|conductor| is_affected(conductor, problem))
        })
    };
    let facts = HostFacts {
        user,
        lock_holder: lock_holders.into_iter().next(),
        services: services_by_server(conductors),
        volumes,
    };
    Ok((facts, check))
}

/// Returns the known systemd services of the `conductors`, by server id.
fn services_by_server(conductors: &[ConductorProcess]) -> BTreeMap<String, String> {
    let mut services = BTreeMap::new();
    for conductor in conductors {
        if let Some(service) = &conductor.service {
            services.insert(conductor.id.clone(), service.clone());
        } else if let Supervisor::SystemdUnit(service) = conductor.supervisor() {
            services.insert(conductor.id.clone(), service);
        }
    }
    services
}

/// Returns the user that an op-conductor runs as, if it is known and exists on this host.
fn conductor_user(conductor: &ConductorProcess) -> Option<User> {
    values::parse_user(conductor.user.as_ref()?).ok()
}

/// Returns whether an obstacle that this process found also applies to `conductor`.
fn is_affected(conductor: &ConductorProcess, problem: &HostProblem) -> bool {
    // Beside a running op-conductor, this process may have a read-only mount of its own.
    conductor.service.is_some() || (conductor.pid.is_some() && !problem.is_read_only())
}

/// Plans the repair, and decides the verdict.
fn conclude<'a>(
    options: &CheckOptions,
    state: CheckedState,
    state_dirs: Vec<PathBuf>,
    local: LocalConductors<'_>,
    clusters: &'a [ClusterReport],
) -> StateCheckOutcome<'a> {
    let has_live_priority = running_cluster_takes_priority(&state.report, local.checked, clusters);

    // The repair is planned before `--ignore` is applied, because a hidden finding is still true.
    let plan = if has_live_priority {
        RenderedPlan::without_steps("The running cluster needs attention. See `live`.")
    } else {
        plan_state_repair(options, &state, &state_dirs, local, clusters)
    };

    let mut report = state.report;
    let ignored_count = remove_ignored_findings(options, &mut report);
    let has_failed = report
        .findings
        .iter()
        .any(|finding| finding.severity >= options.failing_severity());
    StateCheckOutcome {
        verdict: if has_failed {
            Verdict::Failed
        } else if report.nodes.is_empty() {
            Verdict::Inconclusive
        } else {
            Verdict::Passed
        },
        state_dirs,
        report,
        ignored_count,
        other_backup_count: 0,
        diagnosis: state.diagnosis,
        plan,
        lock_holder: state.host.lock_holder,
        volumes: state.host.volumes,
        clusters,
        has_live_priority,
    }
}

/// Returns whether the steps for the running cluster replace those for the state files.
///
/// That is the case if an op-conductor holds deleted databases, which must be rescued first, or if
/// the files have no errors but a cluster needs action.
fn running_cluster_takes_priority(
    report: &Report,
    conductors: &[ConductorProcess],
    clusters: &[ClusterReport],
) -> bool {
    let has_deleted_databases = conductors
        .iter()
        .any(ConductorProcess::has_displaced_stores);
    let needs_action = clusters
        .iter()
        .any(|cluster| cluster.verdict() == Verdict::Failed);
    has_deleted_databases || (needs_action && report.counts().errors == 0)
}

/// Plans and renders the steps for the state files, using a leader that one of `clusters` reports.
fn plan_state_repair(
    options: &CheckOptions,
    state: &CheckedState,
    state_dirs: &[PathBuf],
    local: LocalConductors<'_>,
    clusters: &[ClusterReport],
) -> RenderedPlan {
    let invocation = Invocation {
        command: options.repeat_command(state_dirs),
        conductor_user: state.host.user.as_ref(),
        has_clients: state.has_clients,
        leader_rpc: clusters
            .iter()
            .find_map(|cluster| usable_leader_rpc(cluster, &state.report)),
        services: state.host.services.clone(),
        running: forecast_drains(local.checked, local.all, clusters),
        // A backup that was copied into an op-conductor's storage directory is that server's state.
        has_backup: state
            .ids_in_backup
            .iter()
            .any(|id| local.checked.iter().all(|conductor| conductor.id != *id)),
    };
    with_spinner("planning the repair", || {
        plan_repair(&state.report, &state.diagnosis, &invocation)
    })
    .render()
}

/// Returns the RPC address of the leader of `cluster`, unless `report` has an error for that
/// server. An unreachable Raft address does not count, because the leader can correct it. Nor does
/// a hazard of the host, with which the leader still works.
fn usable_leader_rpc(cluster: &ClusterReport, report: &Report) -> Option<String> {
    let (id, rpc) = cluster.leader_rpc()?;
    let has_error = report.findings.iter().any(|finding| {
        finding.severity == Severity::Error
            && !finding.is(FindingId::MemberUnreachable)
            && !is_hazard(finding)
            && finding.place.node.as_deref() == Some(id)
    });
    (!has_error).then(|| rpc.to_owned())
}

/// Removes the findings that `--ignore` names, and returns their number.
fn remove_ignored_findings(options: &CheckOptions, report: &mut Report) -> usize {
    let total_count = report.findings.len();
    report.findings.retain(|finding| {
        options
            .ignore
            .iter()
            .all(|ignored| ignored.id != finding.id)
    });
    total_count - report.findings.len()
}
