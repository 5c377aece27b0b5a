//! The file of `verify --expect`: who should be in the cluster, or what state each server should have.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::cli::args::members_file as members;
use crate::cli::failure::Failure;
use crate::cluster::MembersFile;
use crate::recover::{
    PlanFile, {self},
};
use crate::report::Finding;
use crate::verify::{Report, compare_members};

const FLAG: &str = "--expect";
/// A list of members, or a plan, of more bytes isn't read.
const MAX_LEN: u64 = 64 << 20;

/// What is expected of a cluster.
pub(crate) enum Expected {
    /// The members that it should have, and the file that names them.
    Members(MembersFile, PathBuf),
    /// What each server should have.
    Plan(Box<PlanFile>),
}

impl Expected {
    pub(crate) fn read(file: &Path) -> Result<Expected, Failure> {
        let text = members::read_text(FLAG, file, MAX_LEN)?;
        if PlanFile::is_one(text.as_bytes()) {
            let fail = |reason| Failure::unable(anyhow!("{FLAG}: {}: {reason}", file.display()));
            return Ok(Expected::Plan(
                PlanFile::decode(text.as_bytes()).map_err(fail)?.into(),
            ));
        }
        let members =
            MembersFile::parse(&text).map_err(|error| members::failure(FLAG, file, error))?;
        Ok(Expected::Members(members, file.to_owned()))
    }

    /// How the servers differ from it.
    pub(crate) fn compare(&self, Report { nodes, .. }: &Report) -> Result<Vec<Finding>, Failure> {
        match self {
            Expected::Members(it, file) => {
                compare_members(it, nodes).map_err(|error| members::failure(FLAG, file, error))
            }
            Expected::Plan(plan) => recover::compare(plan, nodes).map_err(Failure::unable),
        }
    }
}
