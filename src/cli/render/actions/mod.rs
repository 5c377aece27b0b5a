//! Lays out the operator's next steps as text and JSON, for `verify` and `status`.

mod ids;
mod step;

pub(crate) use ids::{ActionId, ConditionId};
use serde::Serialize;
pub(crate) use step::{Instruction, RenderedStep, RpcCall, condition_prefix};

use super::text::{paragraph, shell_quote, wrap};
use crate::cli::render::verbosity::Verbosity;

/// Indentation of the continuation lines of a numbered step.
const STEP_INDENT: usize = 5;
/// Indentation of the command below a numbered step.
const COMMAND_INDENT: usize = 7;

/// A repair in words and commands. It serializes as the `what_to_do` object of `verify`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct RenderedPlan {
    pub situation: String,
    pub steps: Vec<RenderedStep>,
}

impl RenderedPlan {
    /// Creates a plan that only states a situation.
    pub(crate) fn without_steps(situation: &str) -> RenderedPlan {
        RenderedPlan {
            situation: situation.to_owned(),
            steps: Vec::new(),
        }
    }

    /// Returns the situation and the numbered steps. A condition is stated once, above the steps
    /// that it applies to.
    ///
    /// At normal detail, optional steps are left out, and each fallback takes one line. The text is
    /// empty if no step remains.
    pub(crate) fn to_text(&self, verbosity: Verbosity) -> String {
        let steps: Vec<&RenderedStep> = self
            .steps
            .iter()
            .filter(|step| verbosity == Verbosity::Verbose || !step.is_optional)
            .collect();
        if steps.is_empty() {
            return String::new();
        }

        let mut text = paragraph(&self.situation);
        let are_all_optional = steps.iter().all(|step| step.is_optional);
        text += if are_all_optional {
            "Optional steps:\n"
        } else {
            "Next steps:\n"
        };

        let mut number = 0;
        let mut last_condition = None;
        let mut last_fallback = None;
        for step in steps {
            if verbosity == Verbosity::Normal
                && let Some(fallback) = &step.fallback_line
            {
                if last_fallback != Some(fallback) {
                    text += &wrap("", 2, fallback);
                }
                last_fallback = Some(fallback);
                continue;
            }

            // After the line of a fallback, a step would seem to belong to that fallback.
            if last_fallback.take().is_some() || step.condition() != last_condition {
                text += &match step.condition() {
                    Some(condition) => paragraph(condition_prefix(condition).trim_end()),
                    None => "In all cases:\n".to_owned(),
                };
            }
            last_condition = step.condition();
            number += 1;
            text += &wrap(
                &format!("{number:>3}. "),
                STEP_INDENT,
                step.text_without_condition(),
            );
            text += &step.command_lines(COMMAND_INDENT);
        }
        text
    }
}

/// Returns the command that applies `subcommand`, such as `stop`, to a systemd service.
pub(crate) fn systemctl_command(subcommand: &str, service: &str) -> String {
    format!("systemctl {subcommand} {}", shell_quote(service))
}
