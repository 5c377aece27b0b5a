//! The steps on a host whose op-conductor has exited, and has no systemd unit that shows its flags.

use crate::cli::render::actions::{ActionId, Instruction, RenderedStep};
use crate::status::next_step::Action;
use crate::status::observation::Observations;
use crate::text::one_line;

const VERIFY_BEFORE_START: &str =
    "Before you start it, run `op-conductor-init verify DIR` on its --raft.storage.dir.";

/// Returns the step for `action`, if it verifies a server that is absent from its own host.
pub(super) fn render(action: &Action, observations: &Observations) -> Option<RenderedStep> {
    let Action::VerifyStateFiles { server } = action else {
        return None;
    };
    if !observations.find(server)?.is_absent_here {
        return None;
    }
    let text = format!(
        "Read the log of op-conductor, because {} belongs on this host but is not running. \
         {VERIFY_BEFORE_START} If its state is lost, follow `explain runbooks/replace-server` or, \
         without a leader, `explain runbooks/disaster-recovery`.",
        one_line(server.as_str())
    );
    Some(RenderedStep::new(
        ActionId::VerifyStateFiles,
        Instruction::new(text),
    ))
}

/// Returns the step for a host without an op-conductor, which may or may not be a sequencer's.
pub(super) fn for_unidentified_host() -> RenderedStep {
    let text = format!(
        "If op-conductor should run on this host, read its log. {VERIFY_BEFORE_START} On any other \
         host, give `status` the URL of an op-conductor."
    );
    RenderedStep::new(ActionId::CheckRunningCluster, Instruction::new(text))
}
