//! Decides which op-conductors get a pause or a resume.
//!
//! A resume is refused, even with `--yes`, if another sequencer or its blocks, an override, another
//! branch, or blocks that need a replay are seen. It is also refused if a paused leader lacks the
//! latest blocks. If no blocks of the leader are seen, the operator must confirm that no other
//! sequencer is active.

use super::Selection;
use crate::member::situation::{check_single_cluster, check_tls};
use crate::member::{Confirmation, Obstacle};
use crate::rpc::PauseCall;
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::ClusterView;
use crate::status::next_step::{Action, deposed_sequencer, is_leader_producing, is_safe};
use crate::status::observation::{
    Identity, NoResponse, Observations, ServerKey, ServerObservation,
};

/// The decision for one op-conductor.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Treatment {
    /// The op-conductor is as requested.
    Keep,
    Send,
    /// A resume is not safe now, but may be once the other servers are active.
    Defer(Obstacle),
    Skip(Obstacle),
}

/// The treatment of each selected server, in the order of the membership.
#[derive(Debug)]
pub(super) struct PausePlan<'a> {
    pub treatments: Vec<(&'a ServerObservation, Treatment)>,
    pub confirmation: Option<Confirmation>,
}

impl<'a> PausePlan<'a> {
    /// Plans `call` for the selected servers. Fails if no server at all may get it.
    pub(super) fn new(
        call: PauseCall,
        selection: &Selection,
        observations: &'a Observations,
        status: &ClusterStatus,
    ) -> Result<PausePlan<'a>, Obstacle> {
        let view = ClusterView::new(observations);
        check_single_cluster(&view, None)?;
        let mut plan = PausePlan {
            treatments: Vec::new(),
            confirmation: None,
        };
        for server in select_servers(&view, selection)? {
            let treatment = match check_identity(server, selection) {
                Err(obstacle) => Treatment::Skip(obstacle),
                Ok(()) if server.is_paused() == Some(call.pauses()) => Treatment::Keep,
                Ok(()) if call.pauses() => Treatment::Send,
                Ok(()) => decide_resume(&view, status, server)?,
            };
            plan.treatments.push((server, treatment));
        }
        if !call.pauses() && !plan.receivers().is_empty() && !is_leader_producing(&view, status) {
            plan.confirmation = Some(Confirmation::NoOtherSequencer);
        }
        Ok(plan)
    }

    /// Returns the servers that get the call now.
    pub(super) fn receivers(&self) -> Vec<ServerKey> {
        self.treatments
            .iter()
            .filter(|(_, treatment)| *treatment == Treatment::Send)
            .map(|(server, _)| server.key())
            .collect()
    }

    /// Returns whether no selected server is deferred or skipped.
    fn is_complete(&self) -> bool {
        let mut treatments = self.treatments.iter();
        treatments.all(|(_, treatment)| matches!(treatment, Treatment::Keep | Treatment::Send))
    }
}

/// Returns a selection with which `member` would send `call` to exactly these servers, and succeed.
pub(crate) fn find_selection(
    call: PauseCall,
    servers: &[ServerKey],
    observations: &Observations,
    status: &ClusterStatus,
) -> Option<Selection> {
    let ids = servers.iter().map(|key| key.as_str().to_owned());
    let mut selections = [Selection::Ids(ids.collect()), Selection::All];
    // If both selections work, `--all` is the shorter way to name every server.
    if servers.len() == observations.all_servers().count() {
        selections.reverse();
    }
    selections.into_iter().find(|selection| {
        PausePlan::new(call, selection, observations, status)
            .is_ok_and(|plan| plan.is_complete() && plan.receivers() == servers)
    })
}

/// Returns the selected servers, of which there is at least one. `--all` selects the managed ones.
fn select_servers<'a>(
    view: &ClusterView<'a>,
    selection: &Selection,
) -> Result<Vec<&'a ServerObservation>, Obstacle> {
    let mut servers: Vec<_> = view
        .servers()
        .filter(|server| !server.is_unmanaged)
        .collect();
    if servers.iter().all(|server| server.response().is_none()) {
        check_tls(view)?;
        return Err(Obstacle::NothingResponds);
    }
    if let Selection::Ids(ids) = selection {
        for id in ids {
            match view.observations.server(id) {
                None => return Err(Obstacle::NotAMember(id.clone())),
                Some(server) if server.is_unmanaged => return Err(Obstacle::Unmanaged(id.clone())),
                Some(_) => {}
            }
        }
        servers.retain(|server| ids.contains(&server.id));
    }
    Ok(servers)
}

/// Checks that a call to the address of `server` would reach an op-conductor that was selected.
fn check_identity(server: &ServerObservation, selection: &Selection) -> Result<(), Obstacle> {
    let id = server.key().as_str().to_owned();
    match &server.conductor {
        Ok(_) => {}
        Err(_) if server.is_in_other_cluster() => return Err(Obstacle::OtherCluster(id)),
        Err(NoResponse::NotQueried) => return Err(Obstacle::ServerRpcUnknown(id)),
        Err(reason) => {
            let reason = reason.clone();
            return Err(Obstacle::ServerUnreachable { id, reason });
        }
    }
    let is_selected = match server.identity {
        Identity::Confirmed => true,
        // URLs that were matched to members by elimination may be swapped, which is harmless only
        // if every server gets the call.
        Identity::Assumed => *selection == Selection::All,
        Identity::Guessed => false,
    };
    if !is_selected || server.has_wrong_url {
        return Err(Obstacle::UncertainIdentity(server.id.clone()));
    }
    Ok(())
}

/// Applies the final check of `status` to the resume of `server`. Fails if the other servers must
/// stay paused too.
fn decide_resume(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    server: &ServerObservation,
) -> Result<Treatment, Obstacle> {
    check_raft_has_control(view, status)?;
    let key = server.key();
    let name = key.as_str();
    let servers = vec![key.clone()];
    if is_safe(view, status, &Action::ResumeConductors { servers }) {
        return Ok(Treatment::Send);
    }

    // If the leader lacks blocks, leadership must first move to the server with the highest head.
    // All servers must stay paused until then, so the whole resume is refused.
    if let Some(leader) = view.leader.filter(|leader| view.is_behind(leader)) {
        let reason = format!("the leader {} lacks the latest blocks", leader.id);
        return Err(Obstacle::Unsafe(reason));
    }
    let reason = if let Some(deposed) = deposed_sequencer(view, status) {
        format!("{} is sequencing, and must be resumed first", deposed.id)
    } else if server.is_sequencing() == Some(true) {
        format!("{name} would stop its sequencer, and no other server is seen to be ready")
    } else {
        format!("{name} lacks the latest blocks, and the leader is not seen to sequence")
    };
    Ok(Treatment::Defer(Obstacle::Unsafe(reason)))
}

/// Checks that no other sequencer, no override and no other branch is seen.
fn check_raft_has_control(view: &ClusterView<'_>, status: &ClusterStatus) -> Result<(), Obstacle> {
    let conflict = status
        .problems
        .iter()
        .find(|problem| problem.cause.forbids_resume());
    if let Some(problem) = conflict {
        return Err(Obstacle::Unsafe(problem.to_string()));
    }
    // Without any server, the final check tests only the conditions on the whole cluster.
    let servers = Vec::new();
    if is_safe(view, status, &Action::ResumeConductors { servers })
        || deposed_sequencer(view, status).is_some()
    {
        return Ok(());
    }
    let reason = if status.production == BlockProduction::External {
        "a sequencer that this cluster does not control is producing the blocks".to_owned()
    } else if let Some(server) = view.publishers_outside_raft().first() {
        format!("{} is sequencing, but is not the leader", server.id)
    } else {
        "the op-nodes are still importing blocks, which may be those of another sequencer"
            .to_owned()
    };
    Err(Obstacle::Unsafe(reason))
}
