//! Steps with commands: as text, and for programs.

use serde::Serialize;
use serde_json::Value;

use crate::cli::shell::{curl, folded};
use crate::cli::text::{filled, wrapped};

/// What must be true before a sequencer is started: another site, whose blocks don't arrive, can't be seen from here.
pub(super) const ALONE: &str = "no other sequencer makes blocks for this chain (another site, a handover)";

/// The advice, for people and for programs.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct WhatToDo {
    /// One sentence on the situation.
    pub situation: String,
    /// The steps, in order.
    pub steps: Vec<Step>,
}

/// One thing to do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(super) struct Step {
    /// In words.
    pub text: String,
    #[serde(flatten)]
    does: Does,
    /// What is done only under a condition: programs that know no conditions don't find it.
    #[serde(skip_serializing_if = "Option::is_none")]
    only_if: Option<OnlyIf>,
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
pub(super) enum Purpose {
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

pub(super) fn advice(situation: impl Into<String>, steps: impl IntoIterator<Item = Step>) -> WhatToDo {
    WhatToDo { situation: situation.into(), steps: steps.into_iter().collect() }
}

pub(super) fn step(text: impl Into<String>) -> Step {
    Step { text: text.into(), does: Does::default(), only_if: None }
}

pub(super) fn run(text: impl Into<String>, command: impl Into<String>) -> Step {
    Step { does: Does { command: Some(command.into()), ..Does::default() }, ..step(text) }
}

/// A change of the members. The version 0 after its parameters is any.
pub(super) fn call(text: impl Into<String>, at: Vec<String>, method: &'static str, params: &[&str]) -> Step {
    let params = params.iter().map(|param| Value::from(*param)).chain([0.into()]).collect();
    Step { does: Does { rpc: Some(Rpc { method, params, at }), ..Does::default() }, ..step(text) }
}

/// Steps that are right only under this condition. Each says so, for those who read one alone.
pub(super) fn only_if(condition: &str, steps: impl IntoIterator<Item = Step>) -> Vec<Step> {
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
    pub(super) fn and_start(mut self, ids: &[String]) -> Step {
        self.does.start = ids.to_vec();
        self
    }

    /// Returns the step with the given purpose. Call this before adding a condition.
    pub(super) fn with_purpose(mut self, purpose: Purpose) -> Step {
        self.does.purpose = purpose;
        self
    }

    pub(super) fn purpose(&self) -> Purpose {
        let does = self.only_if.as_ref().map_or(&self.does, |only_if| &only_if.does);
        if does.rpc.is_some() { Purpose::SendRpc } else { does.purpose }
    }

    /// Whether this server runs after it.
    pub(super) fn starts(&self, id: &str) -> bool {
        self.does.start.iter().any(|it| it == id)
    }

    /// Returns the step under a condition, in addition to any that it has. The caller puts the
    /// condition into the text.
    pub(super) fn under(self, condition: &str) -> Step {
        let only_if = match self.only_if {
            Some(inner) => OnlyIf { condition: format!("{condition}, and {}", inner.condition), ..inner },
            None => OnlyIf { condition: condition.to_owned(), instruction: self.text.clone(), does: self.does },
        };
        Step { only_if: Some(only_if), ..step(self.text) }
    }

    /// The same with words before it.
    pub(super) fn after(self, words: &str) -> Step {
        Step { text: format!("{words}{}", self.text), ..self }
    }

    /// The lines that a shell runs, under whatever condition.
    pub(super) fn command(&self, indent: usize) -> String {
        let does = self.only_if.as_ref().map_or(&self.does, |it| &it.does);
        let call = does.rpc.as_ref().map(|rpc| curl(&rpc.at, rpc.method, &rpc.params));
        folded(does.command.as_deref().or(call.as_deref()).unwrap_or_default(), indent)
    }

    /// Returns the text without the step's condition.
    fn instruction(&self) -> &str {
        self.only_if.as_ref().map_or(&self.text, |only_if| &only_if.instruction)
    }

    fn condition(&self) -> Option<&str> {
        self.only_if.as_ref().map(|it| it.condition.as_str())
    }
}

impl WhatToDo {
    /// The same with more steps at its end.
    pub(super) fn then(self, steps: Vec<Step>) -> WhatToDo {
        advice(self.situation, self.steps.into_iter().chain(steps))
    }

    /// For people: one line on the situation, then numbered steps. A condition is said once, before its steps, and so is its end.
    pub(super) fn text(&self) -> String {
        let mut text = filled("", 0, &format!("What to do: {}", self.situation));
        if let [only] = self.steps.as_slice() {
            return text + &wrapped(&only.text) + &only.command(4);
        }
        let mut numbers = 1..;
        for steps in self.steps.chunk_by(|a, b| a.condition() == b.condition()) {
            let said = steps[0].condition().map(prefix).unwrap_or_default();
            let again = (numbers.start > 1).then_some("In any case:");
            text.extend(steps[0].condition().map(|_| said.trim_end()).or(again).map(|line| filled("", 0, line)));
            for (step, number) in steps.iter().zip(&mut numbers) {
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
        let steps = only_if("a is lost", only_if("b is lost", [run("Recover.", "tool recover")]));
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
        assert_eq!((json[0].get("command"), json[1].get("rpc")), (None, None), "{json:#}");
        assert_eq!(json[0]["only_if"], serde_json::json!({ "condition": "c is lost", "command": "tool look" }));
        assert_eq!(json[1]["text"], "Only if c is lost: Remove it.");
        let text = advice("fine", steps).text();
        assert!(
            text.starts_with("What to do: fine\nOnly if c is lost:\n  1. Look.\n       tool look\n  2. "),
            "{text}"
        );
    }
}
