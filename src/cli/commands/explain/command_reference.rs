//! The reference of one command, such as `reference/cli#recover-plan`. It has the content of the
//! man page, for a host or an image without `man`.

use clap::Command;

use crate::report::manual::{self, Section};

/// The document whose anchors name the commands.
const DOCUMENT: &str = "reference/cli";

/// The complete help of a command.
pub(super) struct CommandReference {
    /// The full name of the command, such as `recover plan`.
    name: String,
    pub text: String,
}

impl CommandReference {
    /// Returns the reference of the command that `query` names. Building the definition is slow, so
    /// `definition` is called only for an anchor of the command-line reference.
    pub(super) fn find(query: &str, definition: fn() -> Command) -> Option<CommandReference> {
        let (path, anchor) = query.split_once('#')?;
        if manual::find(path)?.document != DOCUMENT {
            return None;
        }
        let mut root = definition().disable_help_subcommand(true);
        root.build();
        find_below(&root, "", anchor)
    }

    /// Converts the reference to a section of the manual, for the JSON output.
    pub(super) fn into_section(self) -> Section {
        let markdown = format!("### {}\n\n```text\n{}```\n", self.name, self.text);
        // A section borrows static text, and the process ends after it has printed this one.
        Section {
            document: DOCUMENT,
            title: self.name.leak(),
            markdown: markdown.leak(),
        }
    }
}

/// Searches the subcommands of `parent`, whose full names start with `prefix`.
fn find_below(parent: &Command, prefix: &str, anchor: &str) -> Option<CommandReference> {
    for command in parent.get_subcommands() {
        let name = format!("{prefix}{}", command.get_name());
        if name.replace(' ', "-") == anchor {
            let text = command.clone().render_long_help().to_string();
            return Some(CommandReference { name, text });
        }
        if let Some(reference) = find_below(command, &format!("{name} "), anchor) {
            return Some(reference);
        }
    }
    None
}
