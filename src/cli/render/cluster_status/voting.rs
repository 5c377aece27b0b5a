//! Renders the differences between the membership and the key `voting` of a members file.

use super::ClusterReport;
use crate::cli::render::actions::{ActionId, Instruction, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::shell::member_command;
use crate::cli::render::text::wrap;
use crate::member::{ListedVoting, Request, is_accepted};
use crate::raft::{Server, Suffrage};
use crate::report::group_by_key;
use crate::text::one_line;

impl ClusterReport {
    /// Adds the members that differ from `voting`, which have no effect on the verdict. A missing
    /// promotion becomes the next step, unless there is another one.
    pub(crate) fn with_voting(
        mut self,
        voting: &ListedVoting,
        member_flags: Option<&str>,
    ) -> ClusterReport {
        if let Some(observations) = self.observations() {
            self.voting_mismatches = voting.find_mismatches(observations);
        }
        if self.step.is_none() {
            self.step = self.promotion_step(member_flags);
        }
        self
    }

    /// Returns the step for the first nonvoter that the file lists as a voter, as after an interrupted
    /// `member add`. In the opposite case, the file may be the one that is wrong.
    fn promotion_step(&self, member_flags: Option<&str>) -> Option<RenderedStep> {
        let observations = self.observations()?;
        let nonvoter = self.voting_mismatches.iter().find(|member| {
            let server = observations.server(&member.id);
            member.suffrage != Suffrage::Voter && server.is_some_and(|server| !server.is_unmanaged)
        })?;
        let request = Request::Add(Server {
            suffrage: Suffrage::Voter,
            ..nonvoter.clone()
        });
        let mut command = None;
        if is_accepted(&request, observations, self.status()?) {
            let argument = format!("{}={}", nonvoter.id, nonvoter.address);
            command = member_flags.and_then(|flags| member_command("add", &argument, flags));
        }

        let text = format!("Promote {} to a voter", one_line(&nonvoter.id));
        let instruction = match command {
            Some(command) => Instruction::with_command(format!("{text}:"), command),
            None => Instruction::new(format!(
                "{text} with `member add`, which names anything that prevents the promotion."
            )),
        };
        Some(RenderedStep::new(ActionId::AddServer, instruction))
    }
}

/// Renders the notes about the members whose suffrage differs from the members file.
pub(super) fn voting_lines(mismatches: &[Server]) -> String {
    let notes = describe_voting_mismatches(mismatches);
    notes.iter().map(|note| wrap("Note: ", 2, note)).collect()
}

/// Describes the `members` for which the members file has the opposite suffrage: one clause for the
/// voters, and one for the nonvoters.
pub(crate) fn describe_voting_mismatches(members: &[Server]) -> Vec<String> {
    let keyed = members
        .iter()
        .map(|member| (member.suffrage == Suffrage::Voter, &member.id));
    let mut clauses = Vec::new();
    for (is_voter, ids) in group_by_key(keyed) {
        let noun = if is_voter { "voter" } else { "nonvoter" };
        let plural = if ids.len() == 1 { "" } else { "s" };
        clauses.push(format!(
            "the members file has voting = {} for the {noun}{plural} {}",
            !is_voter,
            join_with_and(&ids)
        ));
    }
    clauses
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_with_the_same_mismatch_share_a_note() {
        let members = [
            ("a", Suffrage::Voter),
            ("b", Suffrage::Nonvoter),
            ("c", Suffrage::Voter),
        ]
        .map(|(id, suffrage)| Server {
            suffrage,
            id: id.to_owned(),
            address: format!("{id}:1"),
        });
        insta::assert_snapshot!(voting_lines(&members), @r"
        Note: the members file has voting = false for the voters a and c
        Note: the members file has voting = true for the nonvoter b
        ");
    }
}
