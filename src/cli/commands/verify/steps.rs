//! Steps with commands: as text, and for programs.

use serde::Serialize;
use serde_json::Value;

use crate::cli::render::shell::{curl, folded};
use crate::cli::render::text::{filled, paragraph};

/// What must be true before a sequencer is started: another site, whose blocks don't arrive, can't be seen from here.
pub(crate) const ALONE: &str =
    "no other sequencer makes blocks for this chain (another site, a handover)";

/// How much a text report shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Detail {
    Normal,
    Verbose,
}

/// The advice, for people and for programs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct WhatToDo {
    /// One sentence on the situation.
    pub situation: String,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Step {
    /// In words.
    pub text: String,
    #[serde(flatten)]
    does: Does,
    /// What is done only under a condition: programs that know no conditions don't find it.
    #[serde(skip_serializing_if = "Option::is_none")]
    only_if: Option<OnlyIf>,
    /// Whether the step is a precaution, or is for a failure of which there is no sign. Only `--verbose` and JSON show it.
    #[serde(skip)]
    is_optional: bool,
}

/// What a step does.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
struct Does {
    /// The shell's command, when there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    /// The call to op-conductor's RPC on the leader, when there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    rpc: Option<Rpc>,
    /// Ids of the servers whose op-conductor runs from now on.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    start: Vec<String>,
    #[serde(skip)]
    purpose: Purpose,
}

/// The purpose of a step's command, for the code that selects steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Purpose {
    #[default]
    Other,
    /// The command sends RPC calls, so it must run in the network of the cluster.
    SendRpc,
    /// The command runs `verify` again, and changes nothing.
    VerifyAgain,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct OnlyIf {
    condition: String,
    /// The step's text without its condition, for a list that states the condition once.
    #[serde(skip)]
    instruction: String,
    #[serde(flatten)]
    does: Does,
}

/// A call to op-conductor.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct Rpc {
    method: &'static str,
    params: Vec<Value>,
    /// Where the leader is, or may be: the others refuse the call.
    #[serde(skip)]
    at: Vec<String>,
}

pub(crate) fn advice(
    situation: impl Into<String>,
    steps: impl IntoIterator<Item = Step>,
) -> WhatToDo {
    WhatToDo {
        situation: situation.into(),
        steps: steps.into_iter().collect(),
    }
}

pub(crate) fn step(text: impl Into<String>) -> Step {
    Step {
        text: text.into(),
        does: Does::default(),
        only_if: None,
        is_optional: false,
    }
}

/// Returns a step for the hint of a finding, which may lack its capital letter and its full stop.
pub(crate) fn step_from_hint(hint: &str) -> Step {
    let mut characters = hint.trim_end_matches('.').chars();
    let first: String = characters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .collect();
    step(format!("{first}{}.", characters.as_str()))
}

pub(crate) fn run(text: impl Into<String>, command: impl Into<String>) -> Step {
    Step {
        does: Does {
            command: Some(command.into()),
            ..Does::default()
        },
        ..step(text)
    }
}

/// A change of the members. The version 0 after its parameters is any.
pub(crate) fn call(
    text: impl Into<String>,
    at: Vec<String>,
    method: &'static str,
    params: &[&str],
) -> Step {
    let params = params
        .iter()
        .map(|param| Value::from(*param))
        .chain([0.into()])
        .collect();
    Step {
        does: Does {
            rpc: Some(Rpc { method, params, at }),
            ..Does::default()
        },
        ..step(text)
    }
}

/// Steps that are right only under this condition. Each says so, for those who read one alone.
pub(crate) fn only_if(condition: &str, steps: impl IntoIterator<Item = Step>) -> Vec<Step> {
    let mut conditional = Vec::new();
    for step in steps {
        let mut step = step.under(condition);
        if let Some(only_if) = &step.only_if {
            step.text = format!("{}{}", prefix(&only_if.condition), only_if.instruction);
        }
        conditional.push(step);
    }
    conditional
}

fn prefix(condition: &str) -> String {
    format!("Only if {condition}: ")
}

impl Step {
    /// The same, after which these servers run.
    pub(crate) fn and_start(mut self, ids: &[String]) -> Step {
        self.does.start = ids.to_vec();
        self
    }

    /// Returns the step with the given purpose. Call this before adding a condition.
    pub(crate) fn with_purpose(mut self, purpose: Purpose) -> Step {
        self.does.purpose = purpose;
        self
    }

    /// Marks the step as one that the default text leaves out.
    pub(crate) fn optional(mut self) -> Step {
        self.is_optional = true;
        self
    }

    pub(crate) fn purpose(&self) -> Purpose {
        let does = self
            .only_if
            .as_ref()
            .map_or(&self.does, |only_if| &only_if.does);
        if does.rpc.is_some() {
            Purpose::SendRpc
        } else {
            does.purpose
        }
    }

    /// Whether this server runs after it.
    pub(crate) fn starts(&self, id: &str) -> bool {
        self.does.start.iter().any(|it| it == id)
    }

    /// Returns the step under a condition, in addition to any that it has. The caller puts the
    /// condition into the text.
    pub(crate) fn under(self, condition: &str) -> Step {
        let only_if = match self.only_if {
            Some(inner) => OnlyIf {
                condition: format!("{condition}, and {}", inner.condition),
                ..inner
            },
            None => OnlyIf {
                condition: condition.to_owned(),
                instruction: self.text.clone(),
                does: self.does,
            },
        };
        Step {
            only_if: Some(only_if),
            is_optional: self.is_optional,
            ..step(self.text)
        }
    }

    /// The same with words before it.
    pub(crate) fn after(self, words: &str) -> Step {
        Step {
            text: format!("{words}{}", self.text),
            ..self
        }
    }

    /// The lines that a shell runs, under whatever condition.
    pub(crate) fn command(&self, indent: usize) -> String {
        let does = self.only_if.as_ref().map_or(&self.does, |it| &it.does);
        let call = does
            .rpc
            .as_ref()
            .map(|rpc| curl(&rpc.at, rpc.method, &rpc.params));
        folded(
            does.command
                .as_deref()
                .or(call.as_deref())
                .unwrap_or_default(),
            indent,
        )
    }

    /// Returns the text without the step's condition.
    fn instruction(&self) -> &str {
        self.only_if
            .as_ref()
            .map_or(&self.text, |only_if| &only_if.instruction)
    }

    fn condition(&self) -> Option<&str> {
        self.only_if.as_ref().map(|it| it.condition.as_str())
    }
}

impl WhatToDo {
    /// The same with more steps at its end.
    pub(crate) fn then(self, steps: Vec<Step>) -> WhatToDo {
        advice(self.situation, self.steps.into_iter().chain(steps))
    }

    /// Renders the situation and the numbered steps. A condition is stated once, above the steps that it applies to.
    ///
    /// At normal detail, optional steps are left out, and the text is empty if no step remains.
    pub(crate) fn text(&self, detail: Detail) -> String {
        let steps: Vec<&Step> = self
            .steps
            .iter()
            .filter(|step| detail == Detail::Verbose || !step.is_optional)
            .collect();
        if steps.is_empty() {
            return String::new();
        }
        let is_optional = steps.iter().all(|step| step.is_optional);
        let mut text = paragraph(&self.situation);
        text += if is_optional {
            "\nOptional steps:\n"
        } else {
            "\nNext steps:\n"
        };
        let mut number = 0;
        for group in steps.chunk_by(|left, right| left.condition() == right.condition()) {
            match group[0].condition() {
                Some(condition) => text += &paragraph(prefix(condition).trim_end()),
                None if number > 0 => text += "In all cases:\n",
                None => {}
            }
            for step in group {
                number += 1;
                text += &filled(&format!("{number:>3}. "), 5, step.instruction());
                text += &step.command(7);
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn step_under_two_conditions_keeps_its_command() {
        let steps = only_if(
            "a is lost",
            only_if("b is lost", [run("Recover.", "tool recover")]),
        );
        let json = serde_json::to_value(&steps).unwrap();
        let expected = serde_json::json!({ "condition": "a is lost, and b is lost", "command": "tool recover" });
        assert_eq!(json[0]["only_if"], expected);
    }

    /// A program that follows the keys alone would harm a sound cluster.
    #[test]
    fn what_depends_on_something_stands_with_its_condition() {
        let remove = call("Remove it.", vec!["a:8547".to_owned()], "remove", &["c"]);
        let steps = only_if("c is lost", [run("Look.", "tool look"), remove]);
        let json = serde_json::to_value(&steps).unwrap();
        assert_eq!(
            (json[0].get("command"), json[1].get("rpc")),
            (None, None),
            "{json:#}"
        );
        assert_eq!(
            json[0]["only_if"],
            serde_json::json!({ "condition": "c is lost", "command": "tool look" })
        );
        assert_eq!(json[1]["text"], "Only if c is lost: Remove it.");
        let text = advice("", steps).text(Detail::Normal);
        assert_eq!(text.matches("c is lost").count(), 1, "{text}");
        assert!(text.find("c is lost") < text.find("tool look"), "{text}");
    }
}
