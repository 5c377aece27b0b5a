//! Follows the guide with its own commands, up to the first failure and its way back.

use super::deployment::Deployment;
use super::settings::server_id;
use crate::devnet::SERVERS;
use crate::devnet::guide_runner::{ShellOutput, code_blocks};

const GUIDE: &str = include_str!("../../../docs/guides/failover-rehearsal.md");

/// The words that the guide tells its reader to expect from `status` while a server is stopped.
const EXPECTED_WHILE_STOPPED: [&str; 2] = ["DEGRADED", "2 of 3 voters ready"];

/// A step of the guide that has failed.
#[derive(Debug)]
pub(super) struct Failure {
    pub(super) step: u8,
    pub(super) output: String,
}

impl Failure {
    fn new(step: u8, output: ShellOutput) -> Failure {
        Failure {
            step,
            output: output.text,
        }
    }

    /// Returns whether the guide's table lists `cause` for this step.
    pub(super) fn has_likely_cause(&self, cause: &str) -> bool {
        likely_causes(self.step).contains(cause)
    }
}

/// Returns the rows that the guide's table has for a failure of `step`.
pub(crate) fn likely_causes(step: u8) -> String {
    let row_start = format!("| {step} |");
    let rows = GUIDE.split_inclusive('\n');
    rows.filter(|row| row.starts_with(&row_start)).collect()
}

/// Runs the three steps. If one fails, takes its way back and returns the failure.
pub(super) fn rehearse(deployment: &mut Deployment) -> Result<(), Failure> {
    let checks = deployment.run(&script("1. Check every host", 0));
    if checks.exit_code != 0 {
        return Err(Failure::new(1, checks));
    }

    let transfers = deployment.run(&script("2. Let each voter lead", 0));
    if transfers.exit_code != 0 {
        let way_back = deployment.run(&script("If a step fails", 0));
        assert_eq!(way_back.exit_code, 0, "the way back has failed");
        return Err(Failure::new(2, transfers));
    }

    for server in SERVERS {
        stop_and_start(deployment, server)?;
    }
    Ok(())
}

/// Runs step 3 for one server. Its second code block is also the way back.
fn stop_and_start(deployment: &mut Deployment, server: usize) -> Result<(), Failure> {
    let [stop, start] = [0, 1].map(|index| {
        let commands = script("3. Stop each voter", index);
        deployment.run(&format!("server={}\n{commands}", server_id(server)))
    });
    for expected in EXPECTED_WHILE_STOPPED {
        assert!(GUIDE.contains(expected), "the guide lacks {expected:?}");
        if !stop.text.contains(expected) {
            return Err(Failure::new(3, stop));
        }
    }
    if start.exit_code != 0 {
        return Err(Failure::new(3, start));
    }
    Ok(())
}

/// Returns a code block of the guide, with the change that the guide prescribes for a script.
fn script(heading: &str, index: usize) -> String {
    code_blocks(GUIDE, heading)[index]
        .commands
        .replace("|| break", "|| exit 1")
}
