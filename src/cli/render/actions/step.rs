//! One step in words and commands, and its JSON form.

use serde::Serialize;
use serde_json::Value;

use super::{ActionId, ConditionId};
use crate::cli::render::shell::{fold_command, leader_call_command};

/// The wording of an action, and the command that carries it out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Instruction {
    text: String,
    operation: Operation,
}

impl Instruction {
    /// Creates an instruction that the operator carries out manually.
    pub(crate) fn new(text: impl Into<String>) -> Instruction {
        Instruction {
            text: text.into(),
            operation: Operation::default(),
        }
    }

    /// Creates an instruction that a shell command carries out.
    pub(crate) fn with_command(text: impl Into<String>, command: impl Into<String>) -> Instruction {
        let operation = Operation {
            command: Some(command.into()),
            ..Operation::default()
        };
        Instruction {
            text: text.into(),
            operation,
        }
    }

    /// Creates an instruction that an RPC call to the leader carries out.
    pub(crate) fn with_rpc(text: String, call: RpcCall) -> Instruction {
        Instruction {
            text,
            operation: Operation {
                rpc: Some(call),
                ..Operation::default()
            },
        }
    }

    /// Records the servers on which the instruction starts op-conductor.
    pub(crate) fn with_started_servers(mut self, ids: &[String]) -> Instruction {
        self.operation.start = ids.to_vec();
        self
    }
}

/// The part of a step that a script can carry out.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
struct Operation {
    /// A shell command.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rpc: Option<RpcCall>,
    /// The ids of the servers on which to start op-conductor.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    start: Vec<String>,
}

/// A call to the op-conductor of the leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct RpcCall {
    pub method: &'static str,
    pub params: Vec<Value>,
    /// The addresses at which the leader may be. The other servers refuse the call.
    #[serde(skip)]
    pub addresses: Vec<String>,
    /// The `member` command that has the same effect, and that the text shows instead. It is not the
    /// step's `command`, because a script may both run that and send the call.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub member_command: Option<String>,
}

/// A step as it is printed. It serializes as a step of the JSON output.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct RenderedStep {
    action: ActionId,
    /// The full text, including any condition.
    pub text: String,
    /// The unconditional operation. It is empty if the step has a condition, so that a script that
    /// ignores conditions finds nothing to run.
    #[serde(flatten)]
    operation: Operation,
    #[serde(skip_serializing_if = "Option::is_none")]
    only_if: Option<ConditionalOperation>,
    /// Whether only `--verbose` and the JSON output show the step.
    #[serde(skip)]
    pub(crate) is_optional: bool,
    /// The line that the text has in place of this step's branch, unless `--verbose` is given.
    #[serde(skip)]
    pub(crate) fallback_line: Option<String>,
}

/// An operation that is safe only if its condition is true.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
struct ConditionalOperation {
    condition_id: ConditionId,
    /// The parts of a combined condition. The list is empty for a single condition.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    all_of: Vec<ConditionId>,
    condition: String,
    /// The step's text without the condition, for a list that states the condition only once.
    #[serde(skip)]
    text: String,
    #[serde(flatten)]
    operation: Operation,
}

impl ConditionalOperation {
    /// Puts another condition in front of the existing ones.
    ///
    /// The combination gets an identifier of its own, so that a script that recognizes only one of
    /// the parts does not take the step.
    fn prepend_condition(&mut self, id: ConditionId, condition: &str) {
        if self.all_of.is_empty() {
            self.all_of.push(self.condition_id);
            self.condition_id = ConditionId::AllOf;
        }
        self.all_of.insert(0, id);
        self.condition = format!("{condition}, and {}", self.condition);
    }
}

impl RenderedStep {
    /// Creates a required step without a condition.
    pub(crate) fn new(action: ActionId, instruction: Instruction) -> RenderedStep {
        RenderedStep {
            action,
            text: instruction.text,
            operation: instruction.operation,
            only_if: None,
            is_optional: false,
            fallback_line: None,
        }
    }

    /// Makes the step depend on `condition`, in addition to any condition that it already has.
    ///
    /// The text is unchanged, so the caller must add the condition to it.
    pub(crate) fn with_condition(mut self, id: ConditionId, condition: &str) -> RenderedStep {
        match &mut self.only_if {
            Some(only_if) => only_if.prepend_condition(id, condition),
            None => {
                self.only_if = Some(ConditionalOperation {
                    condition_id: id,
                    all_of: Vec::new(),
                    condition: condition.to_owned(),
                    text: self.text.clone(),
                    operation: std::mem::take(&mut self.operation),
                });
            }
        }
        self
    }

    /// Returns the step's shell command as indented lines, whether or not it has a condition.
    ///
    /// An RPC call is rendered as a `member` or a curl command. The result is empty for a manual step.
    pub(crate) fn command_lines(&self, indent: usize) -> String {
        let operation = self
            .only_if
            .as_ref()
            .map_or(&self.operation, |only_if| &only_if.operation);
        let member_command = operation
            .rpc
            .as_ref()
            .and_then(|call| call.member_command.as_ref());
        if let Some(command) = operation.command.as_ref().or(member_command) {
            fold_command(command, indent)
        } else if let Some(call) = &operation.rpc {
            fold_command(
                &leader_call_command(&call.addresses, call.method, &call.params),
                indent,
            )
        } else {
            String::new()
        }
    }

    pub(crate) fn text_without_condition(&self) -> &str {
        self.only_if
            .as_ref()
            .map_or(&self.text, |only_if| &only_if.text)
    }

    pub(crate) fn condition(&self) -> Option<&str> {
        self.only_if
            .as_ref()
            .map(|only_if| only_if.condition.as_str())
    }
}

/// Returns the words that introduce steps with this condition.
pub(crate) fn condition_prefix(condition: &str) -> String {
    format!("Only if {condition}: ")
}
