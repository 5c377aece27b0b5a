//! Renders the numbered list of next steps that ends the output of a command.

use super::text::wrap_lines;

/// One instruction for the operator, and the commands that carry it out.
pub(crate) struct NextStep {
    /// The sentences of the instruction, each of which starts on a new line.
    lines: Vec<String>,
    commands: Vec<String>,
}

impl NextStep {
    /// Creates a step from an instruction, which is rendered as one escaped paragraph.
    pub(crate) fn new(instruction: impl Into<String>) -> NextStep {
        NextStep {
            lines: vec![instruction.into()],
            commands: Vec::new(),
        }
    }

    /// Continues the instruction on a new line.
    pub(crate) fn with_line(mut self, line: String) -> NextStep {
        self.lines.push(line);
        self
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
        text += &wrap_lines(&format!("  {number}. "), 5, &step.lines);
        for command in &step.commands {
            text += &format!("       {command}\n");
        }
    }
    text
}
