//! Creates bootable state from a generation plan, and reseeds a state with the head of the real
//! stack's test chain.
//!
//! Reseeding is necessary because no execution client of the test chain has the state's original
//! unsafe head.

use std::time::Duration;

use super::StateCopy;
use crate::cluster::ClusterSpec;
use crate::durable::{Root, temp_dir};
use crate::gate::Error;
use crate::generate::{self, WriteOptions};
use crate::head::UnsafeHead;
use crate::plan::Plan;
use crate::raft::Term;
use crate::recover::{
    self, ApplyOptions, Destination, HeadChoice, MemberChanges, Members, PlanOptions,
};

impl StateCopy {
    /// Returns the state that `generate` writes for `plan`.
    pub(crate) fn from_plan(plan: &Plan<'_>) -> anyhow::Result<StateCopy> {
        let output_dir = temp_dir("gate")?;
        let root = Root::open(output_dir.path(), None, Duration::ZERO)?;
        generate::write(plan, root, &WriteOptions::default())?;
        Ok(StateCopy::copy(output_dir.path())?)
    }

    /// Returns a state with the same members, addresses and initial leader, but with another unsafe
    /// head.
    pub(crate) fn reseed(&self, head: &UnsafeHead) -> Result<StateCopy, Error> {
        let leader = self
            .candidates
            .first()
            .or(self.nodes.first())
            .map_or("", String::as_str);
        let result = if self.has_been_used {
            self.recover_with_head(leader, head)
        } else {
            self.regenerate_with_head(leader, &head.bytes)
        };
        let reseeded = result.map_err(|cause| Error::ReseedFailed {
            cause: cause.into(),
        })?;

        // The new state has a directory for every member, but only the servers of the original are
        // started.
        Ok(StateCopy {
            nodes: self.nodes.clone(),
            candidates: vec![leader.to_owned()],
            ..reseeded
        })
    }

    /// Generates the state of the same members again, with the envelope `head` as the unsafe head.
    pub(crate) fn regenerate_with_head(
        &self,
        leader: &str,
        head: &[u8],
    ) -> anyhow::Result<StateCopy> {
        let spec = ClusterSpec::from_members(&self.members, leader, Term(1))?;
        StateCopy::from_plan(&Plan::new(&spec).with_payload(head))
    }

    /// Recovers the state with `head` as the unsafe head. The plan's safety checks are ignored,
    /// because the result never leaves the gate.
    fn recover_with_head(&self, leader: &str, head: &UnsafeHead) -> anyhow::Result<StateCopy> {
        let output_dir = temp_dir("gate")?;
        let members = Members::Changed(MemberChanges::default());
        let head = HeadChoice::Given {
            bytes: head.bytes.clone(),
            source: "the real stack".to_owned(),
        };
        let options = PlanOptions {
            leader: Some(leader),
            ..PlanOptions::new(&members, &head)
        };

        let planned = recover::plan(recover::read_inputs(&[self.root.path()])?.list, &options)?;
        recover::apply(
            &planned.file,
            Destination::New(output_dir.path()),
            &ApplyOptions::default(),
        )?;
        Ok(StateCopy::copy(output_dir.path())?)
    }
}
