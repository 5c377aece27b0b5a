//! Tests of the steps that are planned for a given repair, on servers that are built in memory.

mod directories;
mod healthy_state;
mod host_problems;
mod recovery;
mod running_cluster;

use std::sync::Arc;

use super::{drain, plan_state_repair};
use crate::cli::repair::step::{RepairStep, ServerDir};
use crate::cli::repair::{Invocation, RepairContext, RepairPlan};
use crate::raft::Configuration;
use crate::state::{Node, members_of};
use crate::verify::tests::{empty_node, report_with, used_nodes};
use crate::verify::{Repair, Report};

/// The facts from which a test plans its steps.
struct Fixture<'a> {
    report: Report,
    invocation: Invocation<'a>,
    members: Arc<Configuration>,
}

impl Fixture<'_> {
    fn new(nodes: Vec<Node>) -> Self {
        let report = report_with(nodes, Vec::new());
        Fixture {
            members: members_of(&report.nodes),
            report,
            invocation: Invocation::default(),
        }
    }

    /// Returns the voters a, b and c, which have equal logs.
    fn healthy() -> Self {
        Fixture::new(used_nodes(&["a", "b", "c"]))
    }

    fn context(&self) -> RepairContext<'_> {
        RepairContext {
            report: &self.report,
            invocation: &self.invocation,
            input_dirs: self.invocation.command.state_dirs,
            nodes: &self.report.nodes,
            members: &self.members,
        }
    }

    fn plan(&self, repair: &Repair) -> RepairPlan {
        plan_state_repair(repair, &self.context())
    }

    fn guard(&self, steps: &[RepairStep]) -> Vec<RepairStep> {
        drain::guard_stops(steps.to_vec(), &self.context())
    }
}

fn ids(ids: &[&str]) -> Vec<String> {
    ids.iter().map(|id| (*id).to_owned()).collect()
}

/// Returns the directory of a checked server that has no systemd service.
fn dir(id: &str) -> ServerDir {
    ServerDir {
        id: id.to_owned(),
        path: empty_node(id).path,
        service: None,
    }
}
