//! A simulated operator who follows the next steps that `verify` prints.

use std::path::Path;

use serde_json::{Value, json};

use crate::common::output::{Capture, RunOutput};
use crate::common::program::launcher;

/// The maximum number of times that the operator runs `verify` for one repair.
const MAX_ROUNDS: usize = 4;

/// An operator who does exactly what `verify` recommends.
///
/// The operator knows only three things: whether the servers on other hosts are running, the
/// address of each server, and the latest block of the execution clients, which is in `head.ssz`.
pub(super) struct Operator<'a> {
    /// The working directory, which contains `state` and `head.ssz`.
    work_dir: &'a Path,
    /// Whether the servers that `verify` cannot see are running. Otherwise they are lost.
    pub(super) other_servers_run: bool,
    /// The server starts and RPC calls that the oracle must perform when it boots the cluster.
    pub(super) boot_orders: Vec<Value>,
    /// The advice of each run of `verify`, for failure messages.
    pub(super) transcript: Vec<Value>,
}

/// The work that remains after the steps of one run of `verify`.
#[derive(Default)]
struct FollowUp {
    /// The `verify` command to run next.
    verify_command: Option<String>,
    /// The file of a recovery plan that no step has applied.
    unapplied_plan: Option<String>,
    /// Whether `salvage --in-place` has refused, so that the alternative steps apply.
    is_salvage_refused: bool,
}

impl<'a> Operator<'a> {
    /// Creates an operator who assumes that all servers without a local directory are lost.
    pub(super) fn new(work_dir: &'a Path) -> Operator<'a> {
        Operator {
            work_dir,
            other_servers_run: false,
            boot_orders: Vec::new(),
            transcript: Vec::new(),
        }
    }

    /// Runs `verify_command` and follows its steps, and repeats this for as long as a step says to
    /// run `verify` again.
    pub(super) fn follow_advice(&mut self, verify_command: &str) -> Result<(), String> {
        let mut next_command = Some(verify_command.to_owned());
        while let Some(command) = next_command {
            if self.transcript.len() == MAX_ROUNDS {
                return Err(format!(
                    "the repair is not complete after {MAX_ROUNDS} rounds"
                ));
            }

            let mut follow_up = FollowUp::default();
            for step in self.run_verify(&command)? {
                self.follow_step(&step, &mut follow_up)?;
            }

            // The output of `recover plan` recommends this command.
            if let Some(plan_file) = follow_up.unapplied_plan {
                self.run_command(&format!(
                    "op-conductor-init recover apply {plan_file} --state-dir state"
                ))?;
            }
            next_command = follow_up.verify_command;
        }
        Ok(())
    }

    /// Runs a `verify` command, records its advice in the transcript, and returns the steps.
    fn run_verify(&mut self, command: &str) -> Result<Vec<Value>, String> {
        let output = self.run_shell(&format!("{command} --format json"));
        let report = parse_json_output(&output)?;

        let steps = if let Some(hint) = report["error"]["hint"].as_str() {
            // The operator knows the id of the server whose directory was checked.
            let server_id = command.rsplit('/').next().unwrap();
            steps_from_error_hint(&hint.replace("SERVER_ID", server_id))
        } else {
            report["what_to_do"]["steps"]
                .as_array()
                .ok_or(report["error"].to_string())?
                .clone()
        };

        self.transcript
            .push(json!({"situation": report["what_to_do"]["situation"], "steps": steps}));
        Ok(steps)
    }

    /// Performs one step, unless it has a condition that is false.
    fn follow_step(&mut self, step: &Value, follow_up: &mut FollowUp) -> Result<(), String> {
        let action = if step["only_if"].is_null() {
            step
        } else {
            &step["only_if"]
        };
        if let Some(condition) = action["condition"].as_str()
            && !self.is_condition_true(condition, follow_up)
        {
            return Ok(());
        }

        if step["action"] == "verify_again"
            && step["only_if"].is_null()
            && follow_up.is_salvage_refused
        {
            return Ok(());
        }
        if let Some(command) = action["command"].as_str() {
            let mut command = fill_command_placeholders(command);
            // The directories of all hosts are in one place, so one command covers them.
            if step["text"].as_str().unwrap().contains("on every host") {
                command.truncate(command.find(" --only ").unwrap_or(command.len()));
            }
            self.follow_command(command, follow_up)?;
        }
        if let Some(ids) = action.get("start") {
            self.boot_orders.push(json!({ "start": ids }));
        }
        if let Some(call) = action.get("rpc") {
            self.boot_orders.push(fill_rpc_placeholder(call.clone()));
        }
        Ok(())
    }

    /// Evaluates the condition of a step, which `verify` states in English.
    fn is_condition_true(&self, condition: &str, follow_up: &FollowUp) -> bool {
        if let Some((first, second)) = condition.split_once(", and ") {
            return self.is_condition_true(first, follow_up)
                && self.is_condition_true(second, follow_up);
        }
        if condition == "all servers belong to one chain" {
            return true;
        }
        if condition.starts_with("`salvage`") {
            return follow_up.is_salvage_refused;
        }
        if condition == "the cluster cannot keep a leader" {
            return !self.other_servers_run;
        }
        if condition.ends_with("or can be started")
            || condition.starts_with("the cluster has a leader")
        {
            return self.other_servers_run;
        }
        condition.ends_with(" lost") && !self.other_servers_run
    }

    /// Runs the command of a step. A `verify` command is deferred to the next round.
    fn follow_command(&self, command: String, follow_up: &mut FollowUp) -> Result<(), String> {
        // The operator already knows whether the other servers run and which block the execution
        // clients have, and so skips the commands that would find that out.
        if command.contains("-init verify ") {
            let queries_cluster = command.contains("http") || command.contains("head.ssz");
            follow_up.verify_command = if queries_cluster { None } else { Some(command) };
            return Ok(());
        }
        if command.contains("-init status") {
            return Ok(());
        }
        if command.contains("-init salvage ") && command.ends_with("--in-place") {
            follow_up.is_salvage_refused |= !self.run_shell(&command).status.success();
            return Ok(());
        }

        if command.contains(" recover plan ") {
            follow_up.unapplied_plan = Some(self.create_recovery_plan(&command)?);
            return Ok(());
        }
        if command.contains(" recover apply ") {
            follow_up.unapplied_plan = None;
        }
        self.run_command(&command)
    }

    /// Runs a `recover plan` command and returns the name of the plan file. If safety checks refuse
    /// the plan, the command is repeated with `--allow` for each of them.
    fn create_recovery_plan(&self, command: &str) -> Result<String, String> {
        let output = self.run_shell(&format!("{command} --format json"));
        if !output.status.success() {
            let report = parse_json_output(&output)?;
            let check_ids = report["refused_by"]
                .as_array()
                .ok_or(format!("{command}: {}", output.stderr))?;
            let mut retry = command.to_owned();
            for id in check_ids {
                retry += &format!(" --allow {}", id.as_str().unwrap());
            }
            self.run_command(&retry)?;
        }

        let after_flag = command.split(" --output ").nth(1).unwrap();
        Ok(after_flag.split(' ').next().unwrap().to_owned())
    }

    /// Runs a shell command that must succeed.
    fn run_command(&self, command: &str) -> Result<(), String> {
        // `salvage` exits with status 1 if data is lost, which does not end the repair.
        let suffix = if command.contains("-init salvage ") {
            " || [ $? = 1 ]"
        } else {
            ""
        };
        let output = self.run_shell(&format!("{command}{suffix}"));
        if output.status.success() {
            Ok(())
        } else {
            Err(format!("{command}: {}", output.stderr))
        }
    }

    /// Runs a shell command in the working directory, with the binary under test on the `PATH`.
    fn run_shell(&self, command: &str) -> RunOutput {
        launcher("sh")
            .args(["-c", command])
            .current_dir(self.work_dir)
            .capture_lossy()
    }
}

/// Parses the stdout of a command as JSON. The error is the command's stderr.
fn parse_json_output(output: &RunOutput) -> Result<Value, String> {
    serde_json::from_str(&output.stdout).map_err(|_| output.stderr.clone())
}

/// Returns the Raft address that the oracle gives to a server.
fn server_address(id: &str) -> String {
    format!("{id}.example:50050")
}

/// Replaces the placeholders in a recommended command with the values that the operator knows.
fn fill_command_placeholders(command: &str) -> String {
    let command = command
        .replace("--execution-rpc ID=URL,...", "--unsafe-head head.ssz")
        .replace("--execution-rpc URL", "--unsafe-head head.ssz");
    // The oracle has no execution clients, so a plan must find the blocks in the state.
    let arguments: Vec<String> = command
        .split(' ')
        .filter(|argument| *argument != "--execution-rpc" && !argument.ends_with("=URL"))
        .map(|argument| match argument.strip_suffix("=HOST:PORT") {
            Some(id) => format!("{id}={}", server_address(id)),
            None => argument.to_owned(),
        })
        .collect();
    arguments.join(" ")
}

/// Replaces the address placeholder in a recommended RPC call, whose parameters start with a server
/// id and an address.
fn fill_rpc_placeholder(mut call: Value) -> Value {
    let address = server_address(call["params"][0].as_str().unwrap());
    if let Some(param) = call["params"].get_mut(1)
        && (*param == "ADDRESS" || *param == "HOST:PORT")
    {
        *param = json!(address);
    }
    call
}

/// Converts the hint of an error into steps: remove the server, start it, and re-add it.
///
/// Returns no steps unless the hint contains exactly two RPC calls in the form `-d 'JSON'`.
fn steps_from_error_hint(hint: &str) -> Vec<Value> {
    let mut calls: Vec<Value> = Vec::new();
    for after_flag in hint.split("-d '").skip(1) {
        let body = after_flag.split('\'').next().unwrap();
        calls.push(serde_json::from_str(body).unwrap());
    }

    let [remove, add] = calls.as_slice() else {
        return Vec::new();
    };
    vec![
        json!({ "rpc": remove }),
        json!({ "start": [add["params"][0]] }),
        json!({ "rpc": add }),
    ]
}
