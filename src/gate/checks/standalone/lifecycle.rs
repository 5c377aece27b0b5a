//! Checks the first start of a standalone server, its restarts, and `conductor_stop`.

use std::collections::BTreeSet;

use super::server::{ADVERTISED_FLAG, RAFT_PORT, RPC_PORT, Server};
use crate::gate::checks::capability::{Absence, Capability};
use crate::gate::checks::refusal::{is_unknown_method, refusal_message};
use crate::gate::checks::start::describe_difference;
use crate::gate::checks::{CheckResult, fail};
use crate::gate::cluster::exit::has_panicked;
use crate::gate::cluster::reported_member::Member;
use crate::gate::cluster::stub_control::StubFault;
use crate::gate::poll_until;
use crate::report::with_sources;

/// The text of Raft's error for a bootstrap on existing state.
/// (hashicorp/raft api.go `ErrCantBootstrap`)
const BOOTSTRAP_ERROR: &str = "bootstrap only works on new clusters";

/// The result of a start.
#[derive(PartialEq, Eq)]
pub(super) enum Start {
    Serving,
    Exited,
}

impl Server<'_> {
    /// Checks that the server leads its new cluster at the given address, and leaves it paused.
    pub(super) async fn check_bootstrap(&self) -> CheckResult<Option<Absence>> {
        let id = self.id;
        self.wait_until_bootstrapped().await?;
        self.check_raft_port().await?;

        // An older release stores the IP address on which it listens.
        if self.has_flag(ADVERTISED_FLAG) {
            let expected = BTreeSet::from([Member {
                id: id.to_owned(),
                address: self.raft_address(),
                suffrage: 0,
            }]);
            if let Some(difference) = describe_difference(&self.members().await?, &expected) {
                return fail(format!("after --raft.bootstrap, {id} {difference}"));
            }
        }

        if self.expect_call("conductor_paused").await? == true {
            return Ok(None);
        }
        self.expect_call("conductor_pause").await?;
        let reason = format!("{id} did not pause itself after --raft.bootstrap");
        Ok(Some(Absence::new(Capability::BOOTSTRAP_PAUSE, reason)))
    }

    /// Waits until the server, which was told to bootstrap itself, leads.
    pub(super) async fn wait_until_bootstrapped(&self) -> CheckResult<()> {
        self.check_rpc_port().await?;
        self.require("did not lead after --raft.bootstrap", || async {
            let response = self.call("conductor_leader").await;
            Ok(response.is_ok_and(|result| result == true))
        })
        .await
    }

    /// Checks that the server, which was not told to bootstrap itself, can be added to a cluster.
    pub(super) async fn check_waiting(&self) -> CheckResult<()> {
        if !self.members().await?.is_empty() {
            return fail(format!(
                "{} formed a cluster without --raft.bootstrap",
                self.id
            ));
        }
        self.check_raft_port().await
    }

    pub(super) async fn check_rpc_port(&self) -> CheckResult<()> {
        self.require(&format!("did not serve --rpc.port={RPC_PORT}"), || async {
            Ok(self.call("conductor_paused").await.is_ok())
        })
        .await
    }

    pub(super) async fn check_raft_port(&self) -> CheckResult<()> {
        let stub = self.stub()?;
        self.require(
            &format!("did not listen on --consensus.port={RAFT_PORT}"),
            || async { Ok(stub.dial(&self.raft_address()).await.is_ok()) },
        )
        .await
    }

    /// Restarts the server with its bootstrap flag. It must start without pausing itself again.
    pub(super) async fn check_repeated_bootstrap(&self) -> CheckResult<Option<Absence>> {
        let id = self.id;
        if self.restart().await? == Start::Exited {
            let line = self.cluster.most_relevant_log_line(id).await?;
            let reason = format!("{id} exited when it was restarted with --raft.bootstrap: {line}");
            if !self.has_refused_bootstrap().await? {
                return fail(reason);
            }
            return Ok(Some(Absence::new(Capability::REPEATED_BOOTSTRAP, reason)));
        }
        if self.expect_call("conductor_paused").await? == true {
            return fail(format!(
                "{id} paused itself when it was restarted with --raft.bootstrap"
            ));
        }
        Ok(None)
    }

    /// Returns whether the server has exited because it was told to bootstrap existing state.
    pub(super) async fn has_refused_bootstrap(&self) -> CheckResult<bool> {
        let lines = self.cluster.container(self.id)?.lines_since_start().await?;
        Ok(has_refused_bootstrap(&lines))
    }

    /// Restarts the server beside an op-node that would publish blocks without committing them. The
    /// server must exit.
    pub(super) async fn check_op_node_without_conductor(&self) -> CheckResult<Option<Absence>> {
        let id = self.id;
        self.stub()?.set_fault(StubFault::ConductorDisabled).await?;
        if self.restart().await? == Start::Serving {
            let reason = format!("{id} started although its op-node lacks --conductor.enabled");
            return Ok(Some(Absence::new(Capability::OP_NODE_CHECK, reason)));
        }
        Ok(None)
    }

    /// Kills and starts the server, and waits until it serves requests or has exited.
    pub(super) async fn restart(&self) -> CheckResult<Start> {
        self.cluster.kill(self.id).await?;
        self.cluster.restart(self.id).await?;
        let start = poll_until(self.timeout, || async {
            if self.call("conductor_paused").await.is_ok() {
                return CheckResult::Ok(Some(Start::Serving));
            }
            Ok(self.has_exited().await?.then_some(Start::Exited))
        });
        match start.await? {
            Some(start) => Ok(start),
            None => Err(self.timeout_error("neither started nor exited").await),
        }
    }

    /// Checks that `conductor_stop` shuts down Raft. The process may exit or stay.
    pub(super) async fn check_stop(&self) -> CheckResult<Option<Absence>> {
        self.check_rpc_port().await?;
        self.check_raft_port().await?;

        let method = Capability::STOP;
        match self.call(method.name).await {
            Err(error) if is_unknown_method(&error) => {
                return Ok(Some(Absence::of_method(method)));
            }
            Err(error) if refusal_message(&error).is_some() => return fail(with_sources(&error)),
            // The server closes its own RPC port, so the response may be lost.
            Ok(_) | Err(_) => {}
        }
        let closed = poll_until(self.timeout, || async {
            // A timeout of the connection proves nothing.
            let connection = self.stub()?.dial(&self.raft_address()).await;
            let is_refused = connection.is_err_and(|error| {
                refusal_message(&error)
                    .is_some_and(|message| message.contains("connection refused"))
            });
            let has_exited = self.exit_code().await?.is_some();
            CheckResult::Ok((is_refused || has_exited).then_some(()))
        });
        if closed.await?.is_none() {
            let failure = format!("did not close its Raft port after {}", method.name);
            return Err(self.timeout_error(&failure).await);
        }
        if self.exit_code().await?.is_some_and(|code| code != 0) {
            let event = format!("{} was called", method.name);
            self.ensure_running()
                .await
                .map_err(|error| error.after(&event))?;
        }
        Ok(None)
    }
}

/// Returns whether a server with this log has exited as upstream does before optimism #14927.
/// (op-conductor/consensus/raft.go `NewRaftConsensus`)
fn has_refused_bootstrap(lines: &[String]) -> bool {
    !has_panicked(lines) && lines.iter().any(|line| line.contains(BOOTSTRAP_ERROR))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exit_on_the_error_of_raft_is_a_refused_bootstrap() {
        let refusal = "lvl=crit msg=\"Application failed\" message=\"failed to bootstrap raft \
                       cluster: bootstrap only works on new clusters\"";
        assert!(has_refused_bootstrap(&[refusal.to_owned()]));
        for line in [
            "lvl=crit msg=\"Application failed\" message=\"invalid database\"",
            "panic: bootstrap only works on new clusters",
        ] {
            assert!(!has_refused_bootstrap(&[line.to_owned()]), "{line}");
        }
    }
}
