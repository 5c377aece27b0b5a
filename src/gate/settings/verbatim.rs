//! The flags of `--conductor-flag`.

use std::str::FromStr;

use crate::payload::Flag;

/// A flag that is passed to op-conductor unchanged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VerbatimFlag {
    /// The name, without dashes.
    pub(super) name: String,
    pub(super) argument: String,
}

impl VerbatimFlag {
    /// Returns the flag's value. A flag without one is a switch.
    pub(super) fn value(&self) -> &str {
        self.argument
            .split_once('=')
            .map_or("true", |(_, value)| value)
    }
}

/// A text cannot be passed to op-conductor as a flag.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ParseFlagError {
    #[error("expected --name or --name=value")]
    Syntax,
    #[error("gate sets --{0} itself")]
    Reserved(String),
}

impl FromStr for VerbatimFlag {
    type Err = ParseFlagError;

    fn from_str(argument: &str) -> Result<VerbatimFlag, ParseFlagError> {
        let flag = argument
            .strip_prefix("--")
            .or(argument.strip_prefix('-'))
            .ok_or(ParseFlagError::Syntax)?;
        let name = flag.split_once('=').map_or(flag, |(name, _)| name);
        if name.is_empty() || name.contains(char::is_whitespace) {
            return Err(ParseFlagError::Syntax);
        }
        if Flag::find(name).is_some_and(Flag::is_set_by_gate) {
            return Err(ParseFlagError::Reserved(name.to_owned()));
        }
        Ok(VerbatimFlag {
            name: name.to_owned(),
            argument: argument.to_owned(),
        })
    }
}
