//! Sends a pause or a resume in rounds, each of which begins with an observation of the cluster.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Selection;
use super::decision::{PausePlan, Treatment};
use super::report::{ConductorResult, PauseRecord, PauseReport};
use crate::member::Obstacle;
use crate::member::execution::{CALL_TIMEOUT, POLL_INTERVAL};
use crate::rpc::{MemberCallError, MemberClient, PauseCall};
use crate::status::classify;
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::deposed_sequencer;
use crate::status::observation::{
    ConductorObservation, Identity, Observations, ServerKey, ServerObservation,
};
use crate::status::observe::{Connection, NoCluster};

/// A pause or a resume, and the operator's choices about it.
#[derive(Debug, Clone)]
pub(crate) struct PauseTask {
    pub call: PauseCall,
    pub selection: Selection,
    pub is_confirmed: bool,
    pub is_dry_run: bool,
    /// The time for which a resume waits for a server that cannot be resumed yet.
    pub wait: Duration,
}

/// Carries out `task`, and calls `on_wait` before each further round. Fails only before the first call.
pub(crate) fn run(
    connection: &mut Connection,
    task: &PauseTask,
    on_wait: &mut dyn FnMut(&PauseReport),
) -> Result<PauseReport, NoCluster> {
    let mut run = PauseRun {
        connection,
        task,
        report: PauseReport::default(),
        duplicates: Vec::new(),
        deposed: None,
    };
    let start = Instant::now();
    // A pause does not depend on the state of the chain, so it begins after a single sample.
    let mut deadline = task.call.pauses().then_some(start);
    loop {
        let call_count = run.report.calls.len();
        match run.connection.observe(deadline) {
            Ok(observations) => run.report.refusal = run.run_round(&observations).err(),
            Err(error) if call_count == 0 => return Err(error),
            Err(_) => return Ok(run.report),
        }
        let has_further_round = match task.call {
            // The single sample of the first round can miss a slow server. If that round has met an
            // obstacle, one more follows with a complete observation.
            PauseCall::Pause => deadline.take().is_some() && run.report.obstacle().is_some(),
            PauseCall::Resume => {
                let has_time = run.report.calls.len() > call_count || start.elapsed() < task.wait;
                has_time && run.may_resume_later()
            }
        };
        if !has_further_round {
            return Ok(run.report);
        }
        on_wait(&run.report);
        sleep(POLL_INTERVAL);
    }
}

struct PauseRun<'a> {
    connection: &'a mut Connection,
    task: &'a PauseTask,
    report: PauseReport,
    /// The URLs whose op-conductor has changed with a call to another URL.
    duplicates: Vec<ServerKey>,
    /// The follower whose sequencer must be seen to have stopped before any other server is resumed.
    deposed: Option<ServerKey>,
}

impl PauseRun<'_> {
    /// Returns whether a further round may resume a server that this round could not. A dry run
    /// changes nothing, and a missing confirmation needs the operator, so neither is repeated.
    fn may_resume_later(&self) -> bool {
        if self.task.is_dry_run || matches!(self.report.refusal, Some(Obstacle::NotConfirmed(_))) {
            return false;
        }
        self.report.obstacles().any(|obstacle| match obstacle {
            // A resume that is unsafe now can become safe once the calls to other servers have
            // taken effect, as when the resumed leader starts its sequencer.
            Obstacle::Unsafe(_) => !self.report.calls.is_empty(),
            // An operator who names a server may have just restarted it, so that server is awaited.
            // With --all, a server that is down does not delay the result.
            Obstacle::ServerUnreachable { .. } => self.task.selection != Selection::All,
            _ => false,
        })
    }

    /// Sends the calls that `observations` allow, and records the state of each selected server.
    fn run_round(&mut self, observations: &Observations) -> Result<(), Obstacle> {
        let task = self.task;
        let leader = ClusterView::new(observations).reported_leader();
        self.report.leader = leader.map(|leader| leader.id.clone());
        self.report.members = observations.members().cloned().collect();
        if task.selection == Selection::All {
            let unmanaged = observations
                .all_servers()
                .filter(|server| server.is_unmanaged);
            self.report.unmanaged_ids = unmanaged.map(|server| server.id.clone()).collect();
        }

        let status = classify(observations);
        if task.call == PauseCall::Resume {
            self.check_deposed_has_stopped(observations)?;
            self.deposed = deposed_sequencer(&ClusterView::new(observations), &status)
                .map(ServerObservation::key);
        }
        let plan = PausePlan::new(task.call, &task.selection, observations, &status)?;
        if task.is_dry_run {
            self.report.calls.clear();
            self.report.confirmation.clone_from(&plan.confirmation);
        } else if let Some(confirmation) = &plan.confirmation
            && !task.is_confirmed
        {
            return Err(Obstacle::NotConfirmed(confirmation.clone()));
        }

        let has_receivers = !plan.receivers().is_empty();
        let mut deferred_calls = Vec::new();
        self.report.conductors.clear();
        for (server, treatment) in plan.treatments {
            let mut result = ConductorResult {
                server: server.key(),
                is_paused: server.is_paused(),
                obstacle: None,
            };
            match treatment {
                Treatment::Keep => result.obstacle = self.check_url(observations, server).err(),
                Treatment::Send => self.change(observations, server, &mut result),
                Treatment::Defer(_) if task.is_dry_run && has_receivers => {
                    deferred_calls.push(planned_call(server));
                }
                Treatment::Defer(obstacle) | Treatment::Skip(obstacle) => {
                    result.obstacle = Some(obstacle);
                }
            }
            if matches!(result.obstacle, Some(Obstacle::UncertainIdentity(_))) {
                result.is_paused = None;
            }
            self.report.conductors.push(result);
        }
        self.report.has_deferred_resume = !deferred_calls.is_empty();
        self.report.calls.extend(deferred_calls);
        Ok(())
    }

    /// Checks that the deposed sequencer of an earlier round, if any, reports that it has stopped.
    ///
    /// After an election during a pause, the former leader's sequencer is still active. That server
    /// is resumed first, so that its op-conductor stops the sequencer. If its op-node then fails to
    /// respond, it may still be sequencing, and resuming the leader could start a second sequencer.
    fn check_deposed_has_stopped(&self, observations: &Observations) -> Result<(), Obstacle> {
        let Some(key) = &self.deposed else {
            return Ok(());
        };
        if observations
            .find(key)
            .and_then(ServerObservation::is_sequencing)
            == Some(false)
        {
            return Ok(());
        }
        let reason = format!("{} is not seen to have stopped its sequencer", key.as_str());
        Err(Obstacle::Unsafe(reason))
    }

    /// Checks that the URL of `server` is neither a load balancer nor a second way to a server that
    /// has just been changed. An observation can miss both.
    fn check_url(
        &mut self,
        observations: &Observations,
        server: &ServerObservation,
    ) -> Result<(), Obstacle> {
        let responses = self.connection.poll_conductor(observations, server);
        let has_changed =
            agreed_state(&responses).is_some_and(|state| server.is_paused() == Some(!state));
        if has_changed && server.identity == Identity::Assumed {
            self.duplicates.push(server.key());
        }
        if are_from_several_servers(&responses) || self.duplicates.contains(&server.key()) {
            return Err(Obstacle::UncertainIdentity(server.id.clone()));
        }
        Ok(())
    }

    /// Sends the call to `server`, and reads its state back, because a failed call may have had its
    /// effect.
    fn change(
        &mut self,
        observations: &Observations,
        server: &ServerObservation,
        result: &mut ConductorResult,
    ) {
        if let Err(obstacle) = self.check_url(observations, server) {
            result.obstacle = Some(obstacle);
            return;
        }
        if self.task.is_dry_run {
            self.report.calls.push(planned_call(server));
            return;
        }

        let call = self.task.call;
        let earlier_calls = self.report.calls_to(&result.server);
        let response = match earlier_calls.last().and_then(|record| record.result) {
            // A resume is not repeated, because another operator may have paused the server again.
            Some(response) if call == PauseCall::Resume => response,
            Some(denied @ Err(MemberCallError::AccessDenied { .. })) => denied,
            _ => self.send(observations, server),
        };
        result.is_paused = agreed_state(&self.connection.poll_conductor(observations, server));
        if result.is_paused != Some(call.pauses()) {
            result.obstacle = Some(Obstacle::CallFailed {
                method: call.method(),
                cause: response.err().unwrap_or(MemberCallError::Unknown),
            });
        }
    }

    fn send(
        &mut self,
        observations: &Observations,
        server: &ServerObservation,
    ) -> Result<(), MemberCallError> {
        let call = self.task.call;
        let client = MemberClient::new(CALL_TIMEOUT.max(self.connection.request_timeout()));
        let response = self
            .connection
            .send(observations, server, |address, ips| {
                client.set_paused(address, ips, call)
            })
            .unwrap_or(Err(MemberCallError::Unknown));
        self.report.calls.push(PauseRecord {
            server: server.key(),
            result: Some(response),
        });
        response
    }
}

fn planned_call(server: &ServerObservation) -> PauseRecord {
    PauseRecord {
        server: server.key(),
        result: None,
    }
}

/// Returns whether responses of one URL differ in a way that no election explains.
fn are_from_several_servers(responses: &[ConductorObservation]) -> bool {
    responses.windows(2).any(|pair| {
        let has_same_leader = pair[0].leader_id.is_some() && pair[0].leader_id == pair[1].leader_id;
        (has_same_leader && pair[0].is_leader != pair[1].is_leader)
            || pair[0].is_paused != pair[1].is_paused
    })
}

/// Returns whether an op-conductor is paused, if there are responses and all of them agree.
fn agreed_state(responses: &[ConductorObservation]) -> Option<bool> {
    let mut states = responses.iter().filter_map(|response| response.is_paused);
    let first = states.next()?;
    states.all(|state| state == first).then_some(first)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::observe::{NamedCluster, StatusTimeouts};
    use crate::status::tests::builder::{ALL, Cluster};
    use crate::status::tests::mock_cluster::{LONG_TIMEOUT, MockCluster, repeat_until};

    fn resume(selection: Selection) -> PauseTask {
        PauseTask {
            call: PauseCall::Resume,
            selection,
            is_confirmed: true,
            is_dry_run: false,
            wait: Duration::ZERO,
        }
    }

    /// Runs two rounds, and returns the number of calls and whether a resume would continue.
    /// A [`Cluster`] has no routes, so calls are recorded but not sent.
    fn run_twice(task: &PauseTask, cluster: &Cluster) -> (usize, bool) {
        let mut run = PauseRun {
            connection: &mut Connection::new(NamedCluster::default(), StatusTimeouts::default()),
            task,
            report: PauseReport::default(),
            duplicates: Vec::new(),
            deposed: None,
        };
        for _ in 0..2 {
            run.run_round(&cluster.0).unwrap();
        }
        (run.report.calls.len(), run.may_resume_later())
    }

    #[test]
    fn resume_is_sent_once_and_waits_only_for_a_server_that_may_become_ready() {
        let behind = Cluster::healthy().paused(&ALL).halted().behind("b", 5);
        let down = Cluster::healthy().down("b");
        let only_b = Selection::Ids(vec!["b".to_owned()]);
        for (cluster, selection, expected, planned_count) in [
            (&behind, Selection::All, (2, true), 3),
            (&behind, only_b.clone(), (0, false), 0),
            (&down, Selection::All, (0, false), 0),
            (&down, only_b, (0, true), 0),
        ] {
            let mut task = resume(selection);
            assert_eq!(run_twice(&task, cluster), expected);
            task.is_dry_run = true;
            assert_eq!(run_twice(&task, cluster), (planned_count, false));
        }
    }

    #[test]
    fn resume_waits_for_a_named_server_to_respond() {
        let mock = MockCluster::start();
        mock.state().is_paused[1] = true;
        let mut task = resume(Selection::Ids(vec!["b".to_owned()]));
        task.wait = LONG_TIMEOUT;
        repeat_until(|| {
            mock.state().is_unavailable[1] = true;
            let mut on_wait = |_: &PauseReport| mock.state().is_unavailable[1] = false;
            let report = run(&mut mock.connect(), &task, &mut on_wait).unwrap();
            report.obstacle().is_none()
        });
        assert!(!mock.state().is_paused[1]);
    }

    #[test]
    fn only_a_call_leads_to_another_round_once_the_wait_is_over() {
        let mock = MockCluster::start();
        mock.state().is_unavailable[1] = true;
        let task = resume(Selection::Ids(vec!["b".to_owned(), "c".to_owned()]));
        repeat_until(|| {
            mock.state().is_paused[2] = true;
            let mut wait_count = 0;
            let mut on_wait = |report: &PauseReport| {
                wait_count += 1;
                assert_eq!(wait_count, report.calls.len());
            };
            run(&mut mock.connect(), &task, &mut on_wait).unwrap();
            wait_count == 1
        });
    }

    #[test]
    fn failed_pause_is_repeated() {
        let mut task = resume(Selection::All);
        task.call = PauseCall::Pause;
        let (call_count, _) = run_twice(&task, &Cluster::healthy());
        assert_eq!(call_count, 6);
    }

    #[test]
    fn load_balancer_is_told_from_an_election() {
        let cluster = Cluster::healthy();
        for (later, id, expected) in [
            (cluster.clone(), "a", false),
            (cluster.clone(), "b", true),
            (cluster.clone().leader(Some("b")), "a", false),
            (cluster.clone().paused(&["a"]), "a", true),
        ] {
            let servers = [cluster.0.server("a"), later.0.server(id)];
            let responses = servers.map(|server| server.unwrap().conductor.clone().unwrap());
            assert_eq!(are_from_several_servers(&responses), expected);
        }
    }
}
