//! State that is made to be booted: of `generate`'s flags, or on a chain of its own, since no real
//! execution client has the block that a state comes with.

use std::time::Duration;

use super::Error;
use super::cleanup::temp_dir;
use super::state_copy::StateCopy;
use crate::cluster::ClusterSpec;
use crate::durable::Root;
use crate::generate::{self, WriteOptions};
use crate::head::UnsafeHead;
use crate::plan::Plan;
use crate::raft::Term;
use crate::recover::{
    self, ApplyOptions, Destination, HeadChoice, MemberChanges, Members, PlanOptions,
};

impl StateCopy {
    /// The state that `generate` writes for this plan.
    pub(crate) fn generated(plan: &Plan<'_>) -> anyhow::Result<StateCopy> {
        let made = temp_dir()?;
        generate::write(
            plan,
            Root::open(made.path(), None, Duration::ZERO)?,
            &WriteOptions::default(),
        )?;
        Ok(StateCopy::copy(made.path())?)
    }

    /// The same cluster with another unsafe head: members, addresses and the first leader stay.
    pub(super) fn with_head(&self, head: &UnsafeHead) -> Result<StateCopy, Error> {
        let leader = self
            .candidates
            .first()
            .or_else(|| self.nodes.first())
            .map(String::as_str)
            .unwrap_or_default();
        let fitted = self.fitted(leader, head).map_err(|cause| Error::NotFit {
            cause: cause.into(),
        })?;
        // It has all members, and only these are there.
        Ok(StateCopy {
            nodes: self.nodes.clone(),
            candidates: vec![leader.to_owned()],
            ..fitted
        })
    }

    /// A cluster that has never run is generated again with that head. One that has run is
    /// recovered on it, whatever speaks against the plan: nothing of it is used elsewhere.
    fn fitted(&self, leader: &str, head: &UnsafeHead) -> anyhow::Result<StateCopy> {
        if !self.has_run {
            let spec = ClusterSpec::from_members(&self.members, leader, Term(1))?;
            return StateCopy::generated(&Plan::new(&spec).with_payload(&head.bytes));
        }
        let (members, made) = (Members::Changed(MemberChanges::default()), temp_dir()?);
        let head = HeadChoice::Given {
            bytes: head.bytes.clone(),
            source: "the real stack".to_owned(),
        };
        let options = PlanOptions {
            leader: Some(leader),
            ..PlanOptions::new(&members, &head)
        };
        let planned = recover::plan(recover::read_inputs(&[self.copy.path()])?.list, &options)?;
        recover::apply(
            &planned.file,
            Destination::New(made.path()),
            &ApplyOptions::default(),
        )?;
        Ok(StateCopy::copy(made.path())?)
    }
}
