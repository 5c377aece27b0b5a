//! The numbered list of next steps that ends the output of a command.

use super::text::filled;

/// One instruction for the operator, and the commands that carry it out.
pub(crate) struct Step {
    instruction: String,
    commands: Vec<String>,
}

impl Step {
    pub(crate) fn new(instruction: impl Into<String>) -> Step {
        Step {
            instruction: instruction.into(),
            commands: Vec::new(),
        }
    }

    pub(crate) fn with_command(mut self, command: String) -> Step {
        self.commands.push(command);
        self
    }
}

/// Renders steps as a numbered list. Commands are not wrapped, so that they can be pasted.
pub(crate) fn next_steps(steps: &[Step]) -> String {
    let mut text = "Next steps:\n".to_owned();
    for (number, step) in (1..).zip(steps) {
        text += &filled(&format!("  {number}. "), 5, &step.instruction);
        for command in &step.commands {
            text += &format!("       {command}\n");
        }
    }
    text
}
