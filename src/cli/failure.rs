//! How a command ends.

use std::{fmt, io};

use serde::Serialize;

use crate::state::dir;
use crate::{backup, durable, generate, recover, restore};

/// Exit code of a refusal.
pub(crate) const REFUSED: u8 = 1;
/// Exit code when the answer could not be determined: wrong usage, I/O.
pub(crate) const UNABLE: u8 = 2;

/// What to do about a database that can't be read to its end.
pub(crate) const LOOK_AT_FILE: &str = "run `verify` for a diagnosis of the file and the next steps";

/// How a command ended that could do its work.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Verdict {
    /// Exit code 0.
    Fine,
    /// Exit code 1: it found an error.
    Bad,
    /// Exit code 2: it could not find out; the answer says why.
    Inconclusive,
}

impl Verdict {
    pub(crate) fn exit_code(self) -> u8 {
        match self {
            Verdict::Fine => 0,
            Verdict::Bad => REFUSED,
            Verdict::Inconclusive => UNABLE,
        }
    }
}

/// Why a command failed, and what to do about it.
#[derive(Debug)]
pub(crate) struct Failure {
    exit_code: u8,
    error: anyhow::Error,
    hint: Option<String>,
    is_answered: bool,
}

/// A failure as JSON.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub(crate) struct ErrorAnswer {
    pub(crate) message: String,
    /// What to do next.
    pub(crate) hint: Option<String>,
    pub(crate) exit_status: u8,
}

/// Errors of the library know whether they are refusals, and what to do next.
macro_rules! from_errors {
    ($($error:ty),*) => {$(
        impl From<$error> for Failure {
            fn from(error: $error) -> Failure {
                let hint = error.hint().map(str::to_owned);
                Failure::refused_if(error.is_refusal(), error).with_hint(hint)
            }
        }
    )*};
}
from_errors!(
    durable::Error,
    dir::Error,
    backup::Error,
    generate::Error,
    recover::Error,
    restore::Error
);

impl Failure {
    pub(crate) fn refused(error: impl Into<anyhow::Error>) -> Failure {
        Failure {
            exit_code: REFUSED,
            ..Failure::unable(error)
        }
    }

    pub(crate) fn unable(error: impl Into<anyhow::Error>) -> Failure {
        Failure {
            exit_code: UNABLE,
            error: error.into(),
            hint: None,
            is_answered: false,
        }
    }

    /// Refused, or impossible, as the error says of itself.
    pub(crate) fn refused_if(refused: bool, error: impl Into<anyhow::Error>) -> Failure {
        if refused {
            Failure::refused(error)
        } else {
            Failure::unable(error)
        }
    }

    /// Ended by a signal while containers ran.
    #[cfg(feature = "gate")]
    pub(crate) fn interrupted(by: &str, signal: i32) -> Failure {
        Failure::unable(anyhow::anyhow!(
            "interrupted by {by}. The containers that this run started were removed"
        ))
        .by_signal(signal)
    }

    /// The same, ended by a signal, as shells count it: 128 and its number.
    pub(crate) fn by_signal(self, signal: i32) -> Failure {
        let exit_code = u8::try_from(signal).map_or(UNABLE, |signal| signal.saturating_add(128));
        Failure { exit_code, ..self }
    }

    /// The same about a flag, or a file.
    pub(crate) fn at(self, place: impl Into<String>) -> Failure {
        Failure {
            error: self.error.context(place.into()),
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

    /// Passes the message and the hint through `redact`. The causes of the error are reduced to their text.
    pub(crate) fn redacted(self, redact: impl Fn(&str) -> String) -> Failure {
        let hint = self.next_step().as_deref().map(&redact);
        let error = anyhow::Error::msg(redact(&format!("{:#}", self.error)));
        Failure {
            error,
            hint,
            ..self
        }
    }

    /// Says what was done although the answer could not be written.
    pub(crate) fn after(self, done: &str) -> Failure {
        self.at(format!(
            "the operation succeeded ({done}), but its output could not be printed"
        ))
    }

    pub(crate) fn hint(self, hint: impl Into<String>) -> Failure {
        Failure {
            hint: Some(hint.into()),
            ..self
        }
    }

    /// The same, if there is one.
    pub(crate) fn with_hint(self, hint: Option<impl Into<String>>) -> Failure {
        Failure {
            hint: hint.map(Into::into),
            ..self
        }
    }

    /// The answer was already written and says everything: programs get no second one.
    pub(crate) fn after_answer(self) -> Failure {
        Failure {
            is_answered: true,
            ..self
        }
    }

    /// The next step: its own, or the one that a missing permission has with any command.
    fn next_step(&self) -> Option<String> {
        let mut causes = self
            .error
            .chain()
            .filter_map(|cause| cause.downcast_ref::<io::Error>());
        let is_denied = causes.any(|cause| cause.kind() == io::ErrorKind::PermissionDenied);
        let denied = is_denied
            .then(|| "run this command with sudo, or as the user who owns the files".to_owned());
        self.hint.clone().or(denied)
    }

    /// Returns the message, followed by the hint on a line of its own.
    pub(crate) fn message_and_hint(&self) -> String {
        match self.next_step() {
            Some(hint) => format!("{:#}\nhint: {hint}", self.error),
            None => format!("{:#}", self.error),
        }
    }

    /// Title of the page and the summary that report it.
    pub(crate) fn title(&self) -> &'static str {
        if self.exit_code == REFUSED {
            "refused"
        } else {
            "incomplete"
        }
    }

    pub(crate) fn exit_code(&self) -> u8 {
        self.exit_code
    }

    /// What programs get instead of an answer.
    pub(crate) fn answer(&self) -> Option<ErrorAnswer> {
        let answer = || ErrorAnswer {
            message: format!("{:#}", self.error),
            hint: self.next_step(),
            exit_status: self.exit_code,
        };
        (!self.is_answered).then(answer)
    }
}

/// Returns the error of the `durable` module that an operation failed with, if any.
///
/// The operations wrap it in transparent variants, so it does not appear in the chain of sources.
fn durable_cause(error: &anyhow::Error) -> Option<&durable::Error> {
    macro_rules! find_in {
        ($($operation:ident),*) => {$(
            if let Some($operation::Error::Durable(cause) | $operation::Error::State(dir::Error::Durable(cause))) =
                error.downcast_ref()
            {
                return Some(cause);
            }
        )*};
    }
    find_in!(backup, generate, recover, restore);
    match error.downcast_ref() {
        Some(dir::Error::Durable(cause)) => Some(cause),
        _ => error.downcast_ref(),
    }
}

/// The failure of a command line that can't be understood.
pub(crate) fn of_usage(error: &clap::Error) -> Failure {
    let text = error.render().to_string();
    let text = text.strip_prefix("error: ").unwrap_or(&text);
    // Then come tips, the usage, and where to read more.
    let mut parts = text.split("\n\n").map(str::trim);
    let message = parts.next().unwrap_or_default().to_owned();
    let hint = parts
        .find_map(|part| part.strip_prefix("tip: "))
        .map(str::to_owned);
    Failure::unable(anyhow::Error::msg(message)).with_hint(hint)
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "error: {}", self.message_and_hint())
    }
}
