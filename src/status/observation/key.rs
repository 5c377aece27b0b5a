//! The name by which problems and steps refer to a server.

use serde::Serialize;

/// Identifies one server among the observations of a cluster, and across its samples.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(untagged)]
pub(crate) enum ServerKey {
    /// The Raft id.
    Id(String),
    /// The redacted URL of a server whose id is unknown or only assumed. URLs that look the same
    /// are numbered.
    Url(String),
}

impl ServerKey {
    /// Returns the id or the URL, which is not escaped.
    pub(crate) fn as_str(&self) -> &str {
        match self {
            ServerKey::Id(text) | ServerKey::Url(text) => text,
        }
    }
}

impl AsRef<str> for ServerKey {
    fn as_ref(&self) -> &str {
        self.as_str()
    }
}
