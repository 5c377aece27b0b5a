//! The text of an error or a hint, which keeps its own line breaks apart from those in names.

use std::error::Error;
use std::fmt;

use crate::clients::ClientError;
use crate::state::dir;
use crate::text::one_line;
use crate::{backup, durable, generate, recover, restore};

/// A list of lines, each of which is escaped when the message is displayed.
///
/// A string converts to a single line, so it may contain untrusted text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    lines: Vec<String>,
}

impl Message {
    /// Creates a message from text that has been laid out, such as a table. Its line breaks are
    /// kept, so its untrusted parts must already be escaped.
    pub(crate) fn from_rendered(text: &str) -> Message {
        Message {
            lines: text.split('\n').map(str::to_owned).collect(),
        }
    }

    /// Creates a message with one line for each error. The first line has no `error: ` prefix,
    /// because a [`Failure`](super::Failure) adds it.
    pub(crate) fn from_errors(mut errors: Vec<String>) -> Message {
        for error in errors.iter_mut().skip(1) {
            error.insert_str(0, "error: ");
        }
        Message { lines: errors }
    }

    /// Joins hints, or returns `None` if there is none. The first has no `hint: ` prefix, because a
    /// [`Failure`](super::Failure) adds it.
    pub(crate) fn from_hints(hints: Vec<Message>) -> Option<Message> {
        hints
            .into_iter()
            .reduce(|joined, hint| joined.followed_by(hint.with_prefix("hint: ")))
    }

    /// Returns the message with `prefix` at the start of its first line.
    pub(crate) fn with_prefix(mut self, prefix: &str) -> Message {
        if let Some(first_line) = self.lines.first_mut() {
            first_line.insert_str(0, prefix);
        }
        self
    }

    /// Creates an instruction that is followed by an indented shell command.
    pub(crate) fn with_command(instruction: &str, command: &str) -> Message {
        Message {
            lines: vec![instruction.to_owned(), format!("  {command}")],
        }
    }

    /// Creates the message of an error and all its causes, separated by colons.
    pub(super) fn from_chain(error: &anyhow::Error) -> Message {
        let mut message = Message { lines: Vec::new() };
        for cause in error.chain() {
            if !message.lines.is_empty() {
                message.push_str(": ");
            }
            let mut lines = Message::from_cause(cause).lines.into_iter();
            message.push_str(&lines.next().unwrap_or_default());
            message.lines.extend(lines);
        }
        message
    }

    /// Creates the message of a single error, without its causes.
    fn from_cause(cause: &(dyn Error + 'static)) -> Message {
        if let Some(message) = cause.downcast_ref::<Message>() {
            message.clone()
        } else if is_multiline(cause) {
            Message::from_rendered(&cause.to_string())
        } else {
            cause.to_string().into()
        }
    }

    /// Appends the lines of `other` below those of this message.
    pub(crate) fn followed_by(mut self, other: Message) -> Message {
        self.lines.extend(other.lines);
        self
    }

    /// Appends text to the last line.
    pub(super) fn push_str(&mut self, text: &str) {
        match self.lines.last_mut() {
            Some(line) => line.push_str(text),
            None => self.lines.push(text.to_owned()),
        }
    }

    /// Passes each line, without escapes, through `transform`.
    pub(super) fn map_lines(&self, transform: impl Fn(&str) -> String) -> Message {
        Message {
            lines: self.lines.iter().map(|line| transform(line)).collect(),
        }
    }

    /// Returns the text for JSON, without adding escapes. An error that is a list has already
    /// escaped its items.
    pub(super) fn unescaped(&self) -> String {
        self.lines.join("\n")
    }
}

impl From<String> for Message {
    fn from(line: String) -> Message {
        Message { lines: vec![line] }
    }
}

impl From<&str> for Message {
    fn from(line: &str) -> Message {
        line.to_owned().into()
    }
}

impl fmt::Display for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.map_lines(one_line).unescaped())
    }
}

impl Error for Message {}

/// Returns whether `cause` is a library error that has lines of its own, and escapes the names in
/// them itself.
fn is_multiline(cause: &(dyn Error + 'static)) -> bool {
    cause
        .downcast_ref()
        .is_some_and(durable::Error::is_multiline)
        || cause
            .downcast_ref::<Box<durable::Error>>()
            .is_some_and(|error| error.is_multiline())
        || cause.downcast_ref().is_some_and(dir::Error::is_multiline)
        || cause.downcast_ref().is_some_and(ClientError::is_multiline)
        || cause
            .downcast_ref()
            .is_some_and(backup::Error::is_multiline)
        || cause
            .downcast_ref()
            .is_some_and(generate::Error::is_multiline)
        || cause
            .downcast_ref()
            .is_some_and(generate::HeadError::is_multiline)
        || cause
            .downcast_ref()
            .is_some_and(recover::Error::is_multiline)
        || cause
            .downcast_ref()
            .is_some_and(restore::Error::is_multiline)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_error_is_one_line() {
        let message = Message::from_chain(&anyhow::anyhow!("a\nb").context("c\nd"));
        assert_eq!(message.to_string(), "c\\nd: a\\nb");
        assert_eq!(message.unescaped(), "c\nd: a\nb");
    }

    #[test]
    fn library_error_keeps_only_its_own_line_breaks() {
        let error = restore::Error::Backup(backup::Error::AllCorrupt {
            path: "a\nb".into(),
            backups: vec![("c\nd".to_owned(), "e\nf".to_owned())],
        });
        assert_eq!(
            Message::from_chain(&anyhow::Error::new(error).context("g\nh")).to_string(),
            "g\\nh: there is no usable backup in a\\nb:\n  c\\nd: e\\nf"
        );
    }
}
