//! The messages of `generate --if-absent` for a server whose state is not generated.

use std::path::Path;

use super::IfAbsentOptions;
use crate::cli::render::text::{ResultWord, fields, paragraph, result_line, shell_quote};
use crate::cluster::canonical_address;
use crate::generate::{ChangedInput, Join};
use crate::raft::Configuration;
use crate::report::Finding;
use crate::state::Node;

const FIRST_START_STILL_SET: &str = "--first-start is still set, although the cluster has already \
                                     run. Unset it as soon as all servers are running. Otherwise \
                                     a server that loses its disk could be generated again, and \
                                     blocks could be lost. On Kubernetes, run:";

/// The command that reverts the setting in deploy/kubernetes/first-start/jobs.yaml.
const UNSET_FIRST_START: &str = r#"kubectl patch configmap op-conductor-first-start --patch '{"data":{"first-start":"false"}}'"#;

const OLD_VOLUME: &str = "If you meant to create a new cluster, for example after a reset of the \
                          chain, this volume still has the state of the old cluster. In that case, \
                          start all servers on empty volumes.";

const REGENERATE_ALL: &str = "Apply the change only if no server of the cluster has been used yet: \
                              stop all servers, move cluster.json and the directories of all \
                              servers elsewhere, and start the servers again with the same flags \
                              and --first-start. Never generate only some of the servers again. If \
                              a server has been used, or if the state is correct, keep the state.";

const NEWER_FORMAT: &str = "The latest blocks have a format that is newer than this tool \
                            (PAY-012). This does not affect op-conductor, but you must upgrade \
                            op-conductor-init to check, replay or recover those blocks.";

const UNKNOWN_HEAD: &str = "The state has blocks in an unknown format (PAY-003). This does not \
                            affect the op-conductor that wrote them, but this tool cannot check, \
                            replay or recover them.";

/// The explanation of why no state was generated, and advice for the operator.
pub(super) struct SkipMessage {
    result_word: ResultWord,
    summary: String,
    notes: Vec<Note>,
}

/// One piece of advice.
enum Note {
    Paragraph(String),
    /// A command, which is not wrapped so that it can be pasted.
    Command(&'static str),
    /// A warning that is already on standard error, and that only the JSON output repeats.
    Reported(String),
}

impl SkipMessage {
    /// Adds `warnings` that have already been printed.
    pub(super) fn with_reported(mut self, warnings: &[Finding]) -> SkipMessage {
        for Finding { id, message, .. } in warnings {
            self.result_word = ResultWord::Warning;
            self.notes.push(Note::Reported(format!("{id}: {message}")));
        }
        self
    }

    /// Renders the message. `node` is the existing state in `directory`.
    pub(super) fn render(&self, directory: &Path, node: Option<&Node>) -> String {
        let mut text = result_line(self.result_word, &self.summary);
        if let Some(node) = node {
            text += "\n";
            text += &fields(&[
                ("Directory", directory.display().to_string()),
                ("State", describe_state(node)),
            ]);
        }
        for note in &self.notes {
            text += &match note {
                Note::Paragraph(advice) => format!("\n{}", paragraph(advice)),
                Note::Command(command) => format!("  {command}\n"),
                Note::Reported(_) => continue,
            };
        }
        text
    }

    /// Returns the advice without any layout, for the JSON output.
    pub(super) fn notes(&self) -> Vec<String> {
        self.notes
            .iter()
            .map(|note| match note {
                Note::Paragraph(advice) | Note::Reported(advice) => advice.clone(),
                Note::Command(command) => (*command).to_owned(),
            })
            .collect()
    }
}

/// Returns the message for a server that has empty databases and waits for a leader.
pub(super) fn waiting_message(id: &str) -> SkipMessage {
    let summary = format!(
        "server {id} has an empty log, and waits for a leader to replicate to it. Nothing changed."
    );
    let advice = format!("If server {id} is not a member yet, add it with `member add`.");
    SkipMessage {
        result_word: ResultWord::Ok,
        summary,
        notes: vec![Note::Paragraph(advice)],
    }
}

/// Returns the message for a server that starts empty and joins an existing cluster. `requested`
/// holds the members that the flags specify.
pub(super) fn joining_message(join: &Join, id: &str, requested: &Configuration) -> SkipMessage {
    let source = &join.source;
    let evidence = match &join.leader {
        Some(leader) => format!("{source} reports that server {leader} is the leader"),
        None => format!("the state in {source} shows that the cluster already exists"),
    };

    let address = requested
        .server(id)
        .map_or("HOST:PORT", |server| server.address.as_str());
    let entry = shell_quote(&format!("{id}={address}"));
    let advice = match &join.other_address {
        // `member set-address` refuses an empty voter, which would vote without its log.
        Some(stored_address) => format!(
            "The cluster knows server {id} by another address, {stored_address}. Remove it with \
             `member remove`. Once op-conductor is running, run `member add {entry}`."
        ),
        None if join.is_member => format!(
            "Server {id} is a member, so it will receive the log from the leader as soon as \
             op-conductor starts."
        ),
        None => format!(
            "Server {id} is not a member. Once op-conductor is running, run `member add {entry}`."
        ),
    };

    let is_ready = join.is_member && join.other_address.is_none();
    SkipMessage {
        result_word: if is_ready {
            ResultWord::Ok
        } else {
            ResultWord::Warning
        },
        summary: format!("server {id} starts empty, without generated state, because {evidence}."),
        notes: vec![Note::Paragraph(advice)],
    }
}

/// Returns the message for a server that keeps its own state.
///
/// `requested` holds the members that the flags specify.
pub(super) fn kept_message(
    node: &Node,
    requested: &Configuration,
    options: &IfAbsentOptions,
    changed: &[ChangedInput],
) -> SkipMessage {
    let id = &node.id;
    let stored = node
        .members()
        .map(|members| members.configuration)
        .unwrap_or_default();

    let mut notes = Vec::new();
    if node.has_newer_format() {
        notes.push(Note::Paragraph(NEWER_FORMAT.to_owned()));
    }
    if node.has_unknown_head() {
        notes.push(Note::Paragraph(UNKNOWN_HEAD.to_owned()));
    }
    if options.first_start && node.has_been_used() {
        notes.push(Note::Paragraph(FIRST_START_STILL_SET.to_owned()));
        notes.push(Note::Command(UNSET_FIRST_START));
        notes.push(Note::Paragraph(OLD_VOLUME.to_owned()));
    }
    notes.extend(own_membership_note(id, &stored, requested));
    notes.extend(changed_inputs_warning(changed).map(Note::Paragraph));

    SkipMessage {
        result_word: if notes.is_empty() {
            ResultWord::Ok
        } else {
            ResultWord::Warning
        },
        summary: format!("server {id} already has Raft state. Nothing changed."),
        notes,
    }
}

/// Returns the warning that unused state was generated from other inputs, if any have `changed`.
pub(super) fn changed_inputs_warning(changed: &[ChangedInput]) -> Option<String> {
    if changed.is_empty() {
        return None;
    }
    let differences: Vec<String> = changed.iter().map(describe_changed_input).collect();
    Some(format!("{} {REGENERATE_ALL}", differences.join(" ")))
}

fn describe_changed_input(input: &ChangedInput) -> String {
    match input {
        ChangedInput::Members => "This state was generated with other members or another initial \
                                  leader than the flags now specify."
            .to_owned(),
        ChangedInput::UnsafeHead(head) => format!(
            "This state was not generated with block {} ({}), which the file of --unsafe-head now \
             contains.",
            head.number, head.hash
        ),
    }
}

/// Returns a note if the stored configuration lacks the server `id`, or has another address for it
/// than the flags.
fn own_membership_note(
    id: &str,
    stored: &Configuration,
    requested: &Configuration,
) -> Option<Note> {
    let Some(stored_server) = stored.server(id) else {
        return Some(Note::Paragraph(format!(
            "According to this state, server {id} is not a member of the cluster. To re-add it, \
             run `member add` once op-conductor is running."
        )));
    };
    let requested_server = requested.server(id)?;
    if canonical_address(&stored_server.address) == canonical_address(&requested_server.address) {
        return None;
    }
    Some(Note::Paragraph(format!(
        "The stored address of server {id} is {}, which differs from the address in the flags. \
         The flags apply only to the first start.",
        stored_server.address
    )))
}

/// Describes the origin of unused state or the position of used state, and the unsafe head.
fn describe_state(node: &Node) -> String {
    let mut text = if node.is_recovered() {
        "recovered, not used yet".to_owned()
    } else if node.is_planned() {
        "generated, not used yet".to_owned()
    } else {
        let (last_index, _) = node.last();
        format!("term {}, last index {last_index}", node.stable.term())
    };
    if let Some(stored) = node.known_head() {
        text += &format!(", unsafe head {}", stored.head.number);
    }
    text
}
