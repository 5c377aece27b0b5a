//! Reads the file of `verify --expect`, which is a list of members or a recovery plan.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use super::input_file::read_text;
use super::members_file;
use crate::cli::failure::Failure;
use crate::cluster::MembersFile;
use crate::recover::{self, PlanFile};
use crate::report::Finding;
use crate::verify::{Report, compare_members};

const FLAG: &str = "--expect";
const MAX_FILE_LEN: u64 = 64 << 20;

/// The state that `verify --expect` compares a cluster with.
pub(crate) enum ExpectedCluster {
    /// The members that the cluster should have, and the path of the file that lists them.
    Members(MembersFile, PathBuf),
    /// A recovery plan that every server should have applied.
    Plan(Box<PlanFile>),
}

impl ExpectedCluster {
    /// Reads a file, and detects from its content which kind it is.
    pub(crate) fn read(path: &Path) -> Result<ExpectedCluster, Failure> {
        let text = read_text(FLAG, path, MAX_FILE_LEN)?;
        if PlanFile::is_plan(text.as_bytes()) {
            let plan = PlanFile::decode(text.as_bytes())
                .map_err(|reason| Failure::new(anyhow!("{FLAG}: {}: {reason}", path.display())))?;
            return Ok(ExpectedCluster::Plan(Box::new(plan)));
        }
        let members = MembersFile::parse(&text)
            .map_err(|error| members_file::to_failure(FLAG, path, error))?;
        Ok(ExpectedCluster::Members(members, path.to_owned()))
    }

    /// Returns a finding for each way in which the verified servers differ from the expectation.
    pub(crate) fn compare(&self, report: &Report) -> Result<Vec<Finding>, Failure> {
        match self {
            ExpectedCluster::Members(members, path) => compare_members(members, &report.nodes)
                .map_err(|error| members_file::to_failure(FLAG, path, error)),
            ExpectedCluster::Plan(plan) => {
                recover::compare_with_plan(plan, &report.nodes).map_err(Failure::new)
            }
        }
    }
}
