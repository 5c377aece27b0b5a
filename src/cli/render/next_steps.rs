//! Renders the numbered list of next steps that ends the output of a command.

use super::text::wrap;

/// One instruction for the operator, and the commands that carry it out.
pub(crate) struct NextStep {
    instruction: String,
    commands: Vec<String>,
}

impl NextStep {
    /// Creates a step without commands. The instruction may have several lines, so the caller must
    /// escape the line breaks of untrusted parts.
    pub(crate) fn new(instruction: impl Into<String>) -> NextStep {
        NextStep {
            instruction: instruction.into(),
            commands: Vec::new(),
        }
    }

    /// Appends a shell command, whose arguments must already be quoted.
    pub(crate) fn with_command(mut self, command: String) -> NextStep {
        self.commands.push(command);
        self
    }
}

/// Renders steps as a numbered list. Commands are not wrapped, so that they can be pasted.
pub(crate) fn next_steps(steps: &[NextStep]) -> String {
    let mut text = "Next steps:\n".to_owned();
    for (number, step) in (1..).zip(steps) {
        text += &wrap(&format!("  {number}. "), 5, &step.instruction);
        for command in &step.commands {
            text += &format!("       {command}\n");
        }
    }
    text
}
