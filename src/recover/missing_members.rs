//! Finds the members of the old cluster whose state a recovery plan has not seen.

use std::sync::Arc;

use super::plan_file::PlanFile;
use crate::raft::Server;

impl PlanFile {
    /// Returns the ids of those of `members` that were in the old cluster and have no input.
    pub(crate) fn missing_members<'a>(&self, members: &'a [Arc<Server>]) -> Vec<&'a str> {
        members
            .iter()
            .map(|server| server.id.as_str())
            .filter(|id| self.members_before.iter().any(|server| server.id == *id))
            .filter(|id| self.inputs.iter().all(|input| input.facts.id != *id))
            .collect()
    }
}
