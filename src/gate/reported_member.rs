//! A cluster member as a running node reports it.

use serde::Deserialize;

use crate::raft::{Server, Suffrage};

/// A cluster member in the JSON form of op-conductor or of a Raft-only node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(super) struct Member {
    pub id: String,
    #[serde(alias = "addr")]
    pub address: String,
    /// Raft's numeric suffrage, where 0 is a voter.
    pub suffrage: u8,
}

impl Member {
    /// Returns the member that a node should report for a server of the stored configuration.
    pub(super) fn from_server(server: &Server) -> Member {
        Member {
            id: server.id.clone(),
            address: server.address.clone(),
            suffrage: u8::from(server.suffrage != Suffrage::Voter),
        }
    }

    pub(super) fn into_server(self) -> Server {
        Server {
            suffrage: Suffrage::from_byte(self.suffrage),
            id: self.id,
            address: self.address,
        }
    }

    pub(super) fn suffrage_name(&self) -> &'static str {
        if self.suffrage == 0 {
            "voter"
        } else {
            "nonvoter"
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn both_address_keys_are_accepted() {
        let from_raft: Member =
            serde_json::from_value(json!({"suffrage": 0, "id": "a", "address": "a:1"})).unwrap();
        let from_conductor: Member =
            serde_json::from_value(json!({"suffrage": 0, "id": "a", "addr": "a:1"})).unwrap();
        assert_eq!(from_raft, from_conductor);
    }
}
