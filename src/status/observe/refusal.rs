//! Tests what a follower's op-conductor means when it refuses a forwarded call.
//!
//! The known releases return the error of a failed call, and refuse only a call that has succeeded.
//! Upstream does not promise that, and its commit 11a0f667 refuses both. A control request for a
//! block that cannot exist tells the two apart. (op-conductor/rpc/node_proxy.go OutputAtBlock)

use crate::rpc::responses::LeaderInfo;
use crate::rpc::{BatchResponse, CallError, Query};

/// A block that no chain has, so that a request for it costs the execution client nothing.
pub(super) const ABSENT_BLOCK: u64 = 1 << 40;

/// The control request. Leadership can move at any time, so the role is read before and after it.
pub(crate) const CONTROL_QUERIES: [Query; 3] = [
    Query::Leader,
    Query::OutputAtBlock(ABSENT_BLOCK),
    Query::LeaderWithId,
];

/// The result of a control request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RefusalTest {
    /// The follower passes errors on, so a refusal proves that the forwarded call has succeeded.
    PassesErrors,
    /// The follower refuses failed calls too, so a refusal proves nothing.
    HidesErrors,
    /// The server has answered as the leader, which passes errors on in every release.
    AnsweredAsLeader,
    Unanswered,
}

impl RefusalTest {
    /// Decodes the response of the server `id` to [`CONTROL_QUERIES`], if there is one.
    pub(crate) fn decode(response: Option<&BatchResponse>, id: &str) -> RefusalTest {
        let Some(response) = response else {
            return RefusalTest::Unanswered;
        };
        match response.error(Query::OutputAtBlock(ABSENT_BLOCK)) {
            Some(CallError::NotLeader) => return RefusalTest::HidesErrors,
            Some(CallError::BlockNotFound | CallError::Other) => {}
            _ => return RefusalTest::Unanswered,
        }
        let leader: Option<LeaderInfo> = response.result(Query::LeaderWithId);
        match response.result::<bool>(Query::Leader) {
            Some(false) if leader.is_none_or(|leader| leader.id != id) => RefusalTest::PassesErrors,
            Some(_) => RefusalTest::AnsweredAsLeader,
            None => RefusalTest::Unanswered,
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_error_of_a_follower_makes_its_refusals_count() {
        use CallError::{BlockNotFound, Filtered, NotLeader};

        for (was_leader, error, later_leader, expected) in [
            (false, BlockNotFound, "a", RefusalTest::PassesErrors),
            (false, NotLeader, "a", RefusalTest::HidesErrors),
            (true, BlockNotFound, "a", RefusalTest::AnsweredAsLeader),
            (false, BlockNotFound, "b", RefusalTest::AnsweredAsLeader),
            (false, Filtered, "a", RefusalTest::Unanswered),
        ] {
            let response = BatchResponse::from_calls([
                (Query::Leader, Ok(json!(was_leader))),
                (Query::OutputAtBlock(ABSENT_BLOCK), Err(error)),
                (Query::LeaderWithId, Ok(json!({"id": later_leader}))),
            ]);
            assert_eq!(RefusalTest::decode(Some(&response), "b"), expected);
        }
    }
}
