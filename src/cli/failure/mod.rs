//! The two ways in which a command ends, a [`Verdict`] or a [`Failure`], and their exit statuses.

mod message;

use std::{fmt, io};

pub(crate) use message::Message;
use rustix::process::geteuid;
use serde::Serialize;

use crate::clients::ClientError;
use crate::state::dir;
use crate::{backup, durable, generate, recover, restore};

/// The exit status if the command found an error, or a safety check refused the operation.
pub(crate) const EXIT_REFUSED: u8 = 1;
/// The exit status if the command could not finish, because of invalid usage or an I/O error.
pub(crate) const EXIT_INCOMPLETE: u8 = 2;
/// Shells report a process that a signal ended as this number plus that of the signal.
const EXIT_SIGNAL_BASE: u8 = 128;

/// The hint for a database that cannot be read completely.
pub(crate) const RUN_VERIFY_HINT: &str =
    "run `verify` for a diagnosis of the file and the next steps";

/// The commands that send a backup to another host. The upload gets its final name only if both
/// sides of the pipe succeed, so that an empty or partial archive never replaces a good one.
/// Both names contain that of the host, because several hosts may upload at the same time. The
/// final name has the form that `backups prune` counts.
const UPLOAD_COMMANDS: &str = "  set -o pipefail
  to=REMOTE:PATH host=$(uname -n)
  name=raft-backup-$(date -u +%Y%m%d-%H%M%S)-$host.tar.zst
  op-conductor-init backup DIR - | rclone rcat $to/$host.partial &&
    rclone moveto $to/$host.partial $to/$name";

/// Returns the hint for a backup that is meant to leave this host.
pub(crate) fn upload_hint() -> Message {
    Message::from_rendered(&format!(
        "to send the backup to another host, pipe it to a tool such as rclone or ssh. Replace \
         DIR and REMOTE:PATH in:\n{UPLOAD_COMMANDS}"
    ))
}

/// Returns the hint for files that this process may not open. `owner_uid` is their owner, if known.
pub(crate) fn permission_hint(owner_uid: Option<u32>) -> String {
    let owner = match owner_uid {
        Some(uid) if uid == geteuid().as_raw() => {
            return "this user owns the files, so check their modes".to_owned();
        }
        Some(uid) => format!("user {uid}, who owns the files"),
        None => "the user who owns the files".to_owned(),
    };
    if geteuid().is_root() {
        format!("root has no special access here, so run this command as {owner}")
    } else {
        format!("run this command with sudo, or as {owner}")
    }
}

/// The outcome of a command that ran to its end and printed a result.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    /// The command found no error.
    #[serde(rename = "fine")]
    Passed,
    /// The command found an error.
    #[serde(rename = "bad")]
    Failed,
    /// The command could not check everything. Its output gives the reason.
    Inconclusive,
}

impl Verdict {
    /// Returns the verdict of several independent checks. An error that was found outranks a check
    /// that could not finish.
    pub(crate) fn worst(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
        let mut worst = Verdict::Passed;
        for verdict in verdicts {
            match verdict {
                Verdict::Failed => return Verdict::Failed,
                Verdict::Inconclusive => worst = Verdict::Inconclusive,
                Verdict::Passed => {}
            }
        }
        worst
    }

    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Verdict::Passed => 0,
            Verdict::Failed => EXIT_REFUSED,
            Verdict::Inconclusive => EXIT_INCOMPLETE,
        }
    }
}

/// An error that ends a command, with its exit status and a next step for the operator.
///
/// The error and the hint are each displayed as one escaped line, so they may quote untrusted text.
/// Pass a [`Message`] for text that has several lines.
#[derive(Debug)]
pub(crate) struct Failure {
    exit_code: u8,
    error: anyhow::Error,
    hint: Option<Message>,
    /// Whether the command has already printed a result that covers this failure.
    has_printed_result: bool,
}

/// The JSON form of a [`Failure`].
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ErrorJson {
    pub(crate) message: String,
    /// The next step for the operator.
    pub(crate) hint: Option<String>,
    pub(crate) exit_status: u8,
}

/// Implements `From` for library errors that have the methods `is_refusal` and `hint`.
macro_rules! impl_from_library_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Failure {
                let hint = error.hint().map(Message::from);
                Failure::refused_if(error.is_refusal(), error).optional_hint(hint)
            }
        }
    )*};
}
impl_from_library_errors!(
    durable::Error,
    dir::Error,
    backup::Error,
    generate::Error,
    generate::HeadError,
    recover::Error,
    restore::Error
);

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        let hint = error.hint();
        Failure::new(error).hint(hint)
    }
}

impl Failure {
    /// Creates the failure of a command that could not finish (exit status 2).
    pub(crate) fn new(error: impl Into<anyhow::Error>) -> Failure {
        Failure {
            exit_code: EXIT_INCOMPLETE,
            error: error.into(),
            hint: None,
            has_printed_result: false,
        }
    }

    /// Creates the failure of a command that refused the operation (exit status 1).
    pub(crate) fn refused(error: impl Into<anyhow::Error>) -> Failure {
        Failure {
            exit_code: EXIT_REFUSED,
            ..Failure::new(error)
        }
    }

    /// Creates a refusal if `is_refusal` is true, and an ordinary failure otherwise.
    pub(crate) fn refused_if(is_refusal: bool, error: impl Into<anyhow::Error>) -> Failure {
        if is_refusal {
            Failure::refused(error)
        } else {
            Failure::new(error)
        }
    }

    /// Sets the exit status to that of a process which `signal` ended.
    pub(crate) fn caused_by_signal(self, signal: i32) -> Failure {
        let exit_code = match u8::try_from(signal) {
            Ok(signal) => signal.saturating_add(EXIT_SIGNAL_BASE),
            Err(_) => EXIT_INCOMPLETE,
        };
        Failure { exit_code, ..self }
    }

    /// Sets the exit status to 2, for a command in which 1 is a result and not a refusal.
    pub(crate) fn into_incomplete(self) -> Failure {
        Failure {
            exit_code: EXIT_INCOMPLETE,
            ..self
        }
    }

    /// Prefixes the message with `context`, which is usually a flag or a path.
    pub(crate) fn context(self, context: impl Into<String>) -> Failure {
        Failure {
            error: self.error.context(context.into()),
            ..self
        }
    }

    /// Explains that only printing failed, and that the `operation` itself succeeded.
    pub(crate) fn after_success(self, operation: &str) -> Failure {
        self.context(format!(
            "the operation succeeded ({operation}), but its output could not be printed"
        ))
    }

    /// Marks that the command has already printed its result, so that no second JSON object
    /// follows it.
    pub(crate) fn after_printed_result(self) -> Failure {
        Failure {
            has_printed_result: true,
            ..self
        }
    }

    /// Sets the next step for the operator.
    pub(crate) fn hint(self, hint: impl Into<Message>) -> Failure {
        self.optional_hint(Some(hint))
    }

    /// Sets or clears the next step for the operator.
    pub(crate) fn optional_hint(self, hint: Option<impl Into<Message>>) -> Failure {
        Failure {
            hint: hint.map(Into::into),
            ..self
        }
    }

    /// Adds `--lock-timeout` to the hint if another command holds the lock of the directory.
    pub(crate) fn suggest_lock_timeout(mut self) -> Failure {
        if let Some(durable::Error::Locked { .. }) = durable_cause(&self.error)
            && let Some(hint) = &mut self.hint
        {
            hint.push_str(", or increase --lock-timeout");
        }
        self
    }

    /// Passes each line of the message and the hint through `transform`, before it is escaped. The
    /// causes of the error are reduced to their text.
    pub(crate) fn map_text(self, transform: impl Fn(&str) -> String) -> Failure {
        let hint = self.effective_hint().map(|hint| hint.map_lines(&transform));
        let error = self.message().map_lines(&transform).into();
        Failure {
            error,
            hint,
            ..self
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.exit_code
    }

    pub(crate) fn is_refusal(&self) -> bool {
        self.exit_code == EXIT_REFUSED
    }

    /// Returns the title of the HTML page or the job summary that reports this failure.
    pub(crate) fn title(&self) -> &'static str {
        if self.is_refusal() {
            "refused"
        } else {
            "incomplete"
        }
    }

    /// Returns the verdict that a report shows for the failure.
    pub(crate) fn verdict(&self) -> Verdict {
        if self.is_refusal() {
            Verdict::Failed
        } else {
            Verdict::Inconclusive
        }
    }

    /// Returns the escaped message, followed by the hint on a line of its own.
    pub(crate) fn message_and_hint(&self) -> String {
        match self.effective_hint() {
            Some(hint) => format!("{}\nhint: {hint}", self.message()),
            None => self.message().to_string(),
        }
    }

    /// Returns the JSON form, or `None` if the command has already printed its result.
    pub(crate) fn to_json(&self) -> Option<ErrorJson> {
        if self.has_printed_result {
            return None;
        }
        Some(ErrorJson {
            message: self.message().unescaped(),
            hint: self.effective_hint().as_ref().map(Message::unescaped),
            exit_status: self.exit_code,
        })
    }

    /// Returns the error and all its causes, separated by colons.
    pub(crate) fn message(&self) -> Message {
        Message::from_chain(&self.error)
    }

    /// Returns the hint that was set, or else a general one if a permission was denied.
    fn effective_hint(&self) -> Option<Message> {
        if self.hint.is_none() && self.is_permission_denied() {
            return Some(permission_hint(None).into());
        }
        self.hint.clone()
    }

    fn is_permission_denied(&self) -> bool {
        self.error
            .chain()
            .filter_map(|cause| cause.downcast_ref::<io::Error>())
            .any(|cause| cause.kind() == io::ErrorKind::PermissionDenied)
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.message_and_hint())
    }
}

/// Returns the error of the `durable` module that an operation failed with, if any.
///
/// The operations wrap it in transparent variants, so it does not appear in the chain of sources.
fn durable_cause(error: &anyhow::Error) -> Option<&durable::Error> {
    macro_rules! return_if_wrapped_by {
        ($($operation:ident),*) => {$(
            if let Some(
                $operation::Error::Durable(cause)
                | $operation::Error::State(dir::Error::Durable(cause)),
            ) = error.downcast_ref()
            {
                return Some(cause);
            }
        )*};
    }
    return_if_wrapped_by!(backup, generate, recover, restore);
    match error.downcast_ref() {
        Some(dir::Error::Durable(cause)) => Some(cause),
        _ => error.downcast_ref(),
    }
}
