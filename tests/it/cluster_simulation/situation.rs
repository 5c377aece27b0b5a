//! Describes the world in which the program starts, so that a regression seed can require it.

use super::access::Access;
use super::defects::find_defects;
use super::run::Run;
use super::truth::{is_forked, produces_steadily};
use crate::common::simulated_cluster::{Process, World};

/// Notes the state of the chain and the defects of the members. The clock of `world` must not have
/// run yet, because a situation may not depend on the speed of the host.
pub(super) fn note_world(run: &mut Run, world: &World, access: &Access) {
    let chain = match world.producers().len() {
        0 if produces_steadily(&mut world.clone()) => "interrupted",
        0 => "halted",
        1 => "running",
        _ => "split",
    };
    run.note("chain", chain);
    if is_forked(world) {
        run.note("chain", "forked");
    }

    let defects = find_defects(world, access);
    if defects.is_empty() {
        run.note("defects", "none");
    }
    for defect in defects {
        let role = if world.clusters[0].leader == Some(defect.process.server()) {
            "leader"
        } else {
            "follower"
        };
        let program = match defect.process {
            Process::Conductor(_) => "conductor",
            Process::Node(_) => "node",
            Process::Client(_) => "client",
        };
        run.note(&format!("{role}'s {program}"), defect.description);
    }
}
