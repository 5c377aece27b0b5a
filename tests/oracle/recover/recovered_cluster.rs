//! A recovered cluster of real raft: it starts as planned, goes on, and keeps everything when all
//! are stopped and started.

use std::fmt::Write;
use std::path::{Path, PathBuf};
use std::process::Command;

use op_conductor_init::payload::Envelope;
use op_conductor_init::recover::PlanFile;

use super::apply;
use super::loopback_node::{ACKNOWLEDGED, Node, PATIENCE, wait_for};
use crate::common::hex;

/// The members of a plan, as they run.
pub(super) struct Recovered<'a> {
    /// Says in a failure what was tried.
    what: String,
    file: &'a PlanFile,
    plan: PathBuf,
    version: &'static str,
    /// Each with the directory that holds its own.
    members: Vec<(Node, PathBuf)>,
    /// Id of the member that started from its old directory.
    forgotten: Option<String>,
}

impl<'a> Recovered<'a> {
    /// Applies a plan in `place`, and starts its members; that of `old` on the directory that it
    /// had.
    pub(super) fn start(
        what: String,
        file: &'a PlanFile,
        place: &Path,
        version: &'static str,
        old: Option<(String, PathBuf)>,
    ) -> Recovered<'a> {
        let (state, events, plan) = (
            place.join("recovered"),
            place.join("events"),
            place.join("plan.json"),
        );
        apply(file, &state);
        std::fs::create_dir(&events).unwrap();
        std::fs::write(&plan, file.encode()).unwrap();
        let member = |server: &std::sync::Arc<op_conductor_init::raft::Server>| {
            let mut node = Node::new(&server.id, &events);
            node.address.clone_from(&server.address);
            let old = old.as_ref().filter(|(id, _)| *id == server.id);
            (
                node,
                old.map_or_else(|| state.clone(), |(_, directory)| directory.clone()),
            )
        };
        let members = file.members.iter().map(member).collect();
        let mut recovered = Recovered {
            what,
            file,
            plan,
            version,
            members,
            forgotten: old.map(|(id, _)| id),
        };
        recovered.start_all();
        recovered
    }

    fn start_all(&mut self) {
        for (node, directory) in &mut self.members {
            node.start(self.version, directory);
        }
    }

    pub(super) fn nodes(&self) -> impl Iterator<Item = &Node> {
        self.members.iter().map(|(node, _)| node)
    }

    fn leader(&self) -> Option<&Node> {
        self.nodes().find(|node| node.leads())
    }

    fn fail(&self, reason: &str) -> ! {
        panic!("{}: {reason}: {:?}", self.what, self.campaigns())
    }

    /// Who campaigned, in the order of time: when, who, and the state.
    fn campaigns(&self) -> Vec<(String, String, String)> {
        let of = |node: &Node| {
            node.campaigns()
                .into_iter()
                .map(|(time, state)| (time, node.id.clone(), state))
                .collect::<Vec<_>>()
        };
        let mut all: Vec<_> = self.nodes().flat_map(of).collect();
        all.sort();
        all
    }

    /// The named leader leads first, and nobody else asked for votes before.
    pub(super) fn leads_as_planned(&self) {
        // A node answers that it leads before it has written so.
        let led = || {
            let campaigns = self.campaigns();
            let first = campaigns
                .iter()
                .position(|(_, _, state)| state == "leader")?;
            Some((campaigns, first))
        };
        let Some((campaigns, first)) = wait_for(PATIENCE, led) else {
            self.fail("nobody leads")
        };
        if campaigns[first].1 != self.file.leader {
            self.fail(&format!("another one than {} led first", self.file.leader));
        }
        // Who still has its old directory may ask, and gets no vote.
        let may_ask = |id: &String| *id == self.file.leader || self.forgotten.as_ref() == Some(id);
        if !campaigns[..first].iter().all(|(_, id, _)| may_ask(id)) {
            self.fail("another one asked for votes first");
        }
    }

    /// The block after `block` is committed, and all members get it.
    pub(super) fn commits_after(&self, block: &[u8]) -> Vec<u8> {
        let block = Envelope::decode(block).unwrap().child().unwrap().encode();
        // With timeouts this short another one may lead by now.
        if wait_for(PATIENCE, || {
            self.leader()?.apply(&block, ACKNOWLEDGED).then_some(())
        })
        .is_none()
        {
            self.fail("the next block isn't committed");
        }
        self.all_have(&block);
        block
    }

    fn all_have(&self, block: &[u8]) {
        if wait_for(PATIENCE, || {
            self.nodes()
                .all(|node| node.last() == Some(hex(block)))
                .then_some(())
        })
        .is_none()
        {
            self.fail("not all members have the last block");
        }
    }

    /// Stops all members and starts them again: somebody leads, and all still have `block`.
    pub(super) fn restart_all(&mut self, block: &[u8]) {
        self.members.iter_mut().for_each(|(node, _)| node.kill());
        self.start_all();
        if wait_for(PATIENCE, || self.leader()).is_none() {
            self.fail("nobody leads after a restart of all");
        }
        self.all_have(block);
    }

    /// Each member that runs has gone on from the plan, as verify sees it.
    pub(super) fn is_what_verify_expects(&self) {
        for (node, directory) in &self.members {
            let (code, output) = verify(&directory.join(&node.id), &self.plan);
            if code != Some(0) {
                self.fail(&format!("verify {}: {output}", node.id));
            }
        }
    }

    /// Ends all; returns the plan's file.
    pub(super) fn end(self) -> PathBuf {
        self.plan.clone()
    }
}

/// `verify --expect` on a server's directory: the exit code, and what it said.
pub(super) fn verify(directory: &Path, plan: &Path) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    command
        .args(["verify", "--state-dir"])
        .arg(directory)
        .arg("--expect")
        .arg(plan)
        .env_clear();
    let output = command.output().unwrap();
    let mut text = String::from_utf8_lossy(&output.stdout).into_owned();
    _ = write!(text, "{}", String::from_utf8_lossy(&output.stderr));
    (output.status.code(), text)
}
