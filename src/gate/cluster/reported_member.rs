//! Compares the members that a running node reports with those of the stored configuration.

use crate::raft::{Server, Suffrage};
pub(crate) use crate::rpc::responses::Member;

impl Member {
    /// Returns the member that a node should report for a server of the stored configuration.
    pub(crate) fn from_server(server: &Server) -> Member {
        Member {
            id: server.id.clone(),
            address: server.address.clone(),
            suffrage: u8::from(server.suffrage != Suffrage::Voter),
        }
    }

    pub(crate) fn suffrage_name(&self) -> &'static str {
        if self.suffrage == 0 {
            "voter"
        } else {
            "nonvoter"
        }
    }
}
