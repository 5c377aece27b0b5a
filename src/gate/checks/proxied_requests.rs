//! The requests that op-batcher and op-proposer send through op-conductor, and the parts of the
//! results that they read.
//!
//! op-conductor decodes and encodes most results, so its other fields differ between releases.

use serde_json::{Value, json};

use crate::payload::{Head, Version};

/// The method with which op-batcher throttles the chain.
pub(super) const THROTTLE_METHOD: &str = "miner_setMaxDASize";

/// The JSON pointer to a whole result.
const WHOLE_RESULT: &str = "";

/// (op-batcher/batcher/sync_actions.go, op-proposer/proposer/source/source_rollup.go)
const STATUS_FIELDS: [&str; 5] = [
    "/current_l1",
    "/head_l1",
    "/unsafe_l2",
    "/safe_l2",
    "/finalized_l2",
];

/// (op-proposer/proposer/source/source_rollup.go `ProposalAtSequenceNum`)
const OUTPUT_FIELDS: [&str; 7] = [
    "/version",
    "/outputRoot",
    "/blockRef",
    "/syncStatus/current_l1",
    "/syncStatus/head_l1",
    "/syncStatus/safe_l2",
    "/syncStatus/finalized_l2",
];

/// (op-batcher/batcher/service.go `initRollupConfig`, op-node/rollup/types.go)
const CONFIG_FIELDS: [&str; 15] = [
    "/genesis/l1",
    "/genesis/l2",
    "/genesis/l2_time",
    "/block_time",
    "/max_sequencer_drift",
    "/seq_window_size",
    "/channel_timeout",
    "/l1_chain_id",
    "/l2_chain_id",
    "/batch_inbox_address",
    "/regolith_time",
    "/canyon_time",
    "/delta_time",
    "/ecotone_time",
    "/fjord_time",
];

/// The fields that every release has if it can decode the blocks of Isthmus.
const ISTHMUS_STATUS_FIELDS: [&str; 1] = ["/local_safe_l2"];
const ISTHMUS_CONFIG_FIELDS: [&str; 3] = ["/granite_time", "/holocene_time", "/isthmus_time"];

/// A number that no chain reaches, so that the stub has no such block.
const ABSENT_BLOCK: u64 = 1 << 40;

/// A request that the leader must forward.
pub(super) struct Request {
    pub method: &'static str,
    pub params: Value,
    /// JSON pointers to the parts of the result that must not change.
    fields: Vec<&'static str>,
}

impl Request {
    fn new(method: &'static str, params: Value, fields: &[&'static str]) -> Request {
        Request {
            method,
            params,
            fields: fields.to_vec(),
        }
    }

    /// Describes the first field in which `result` differs from the stub's own results. The stub
    /// gave those `before` and `after` it, because its numbers and times follow the clock.
    pub(super) fn describe_difference(
        &self,
        before: &Value,
        result: &Value,
        after: &Value,
    ) -> Option<String> {
        self.fields
            .iter()
            .find_map(|pointer| find_difference(pointer, before, result, after))
    }
}

/// Returns the requests for every method that op-conductor forwards, with parameters that depend on
/// the `head`. (op-conductor/rpc/api.go)
pub(super) fn proxied_requests(head: Head) -> Vec<Request> {
    let mut status = Request::new("optimism_syncStatus", json!([]), &STATUS_FIELDS);
    let mut config = Request::new("optimism_rollupConfig", json!([]), &CONFIG_FIELDS);
    if head.version == Version::V4 {
        status.fields.extend(ISTHMUS_STATUS_FIELDS);
        config.fields.extend(ISTHMUS_CONFIG_FIELDS);
    }
    let parent = format!("{:#x}", head.number.saturating_sub(1));
    let limits = [5_000, 130_000].map(|limit: u64| format!("{:#x}", limit + head.number % 1000));
    let mut requests = vec![
        status,
        config,
        Request::new("optimism_outputAtBlock", json!([parent]), &OUTPUT_FIELDS),
        Request::new("admin_sequencerActive", json!([]), &[WHOLE_RESULT]),
        Request::new(THROTTLE_METHOD, json!(limits), &[WHOLE_RESULT]),
    ];
    // op-batcher reads the whole block, because it computes the hash of the header.
    for params in [
        json!(["latest", false]),
        json!([parent, true]),
        json!([parent, false]),
        json!([format!("{ABSENT_BLOCK:#x}"), true]),
    ] {
        requests.push(Request::new(
            "eth_getBlockByNumber",
            params,
            &[WHOLE_RESULT],
        ));
    }
    requests
}

/// Describes the first value at or below `pointer` that the stub's results do not explain. An
/// additional key is no difference, and an absent key equals `null`.
fn find_difference(pointer: &str, before: &Value, result: &Value, after: &Value) -> Option<String> {
    let [earlier, found, later] =
        [before, result, after].map(|value| value.pointer(pointer).unwrap_or(&Value::Null));
    let children: Vec<String> = match (earlier, found) {
        (Value::Object(keys), Value::Object(_)) => keys.keys().cloned().collect(),
        (Value::Array(items), Value::Array(found_items)) if items.len() == found_items.len() => {
            (0..items.len()).map(|index| index.to_string()).collect()
        }
        _ if is_between(earlier, found, later) => return None,
        _ if pointer == WHOLE_RESULT => return Some(format!("it is {found} instead of {earlier}")),
        _ => return Some(format!("{pointer} is {found} instead of {earlier}")),
    };
    children
        .iter()
        .find_map(|child| find_difference(&format!("{pointer}/{child}"), before, result, after))
}

/// Returns whether `found` equals one of the other values, or is a number between them.
fn is_between(earlier: &Value, found: &Value, later: &Value) -> bool {
    match (earlier.as_u64(), found.as_u64(), later.as_u64()) {
        (Some(earlier), Some(found), Some(later)) if (earlier..later).contains(&found) => true,
        _ => found == earlier || found == later,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_field_that_clients_read_and_that_the_clock_does_not_explain_differs() {
        let request = Request::new("method", json!([]), &["/head"]);
        let before = json!({"head": {"time": 1, "txs": [{"gas": 5}], "root": null}, "other": 1});
        let after = json!({"head": {"time": 3, "txs": [{"gas": 5}], "root": null}, "other": 1});
        for (result, difference) in [
            (
                json!({"head": {"time": 2, "txs": [{"gas": 5, "new": 1}]}}),
                None,
            ),
            (
                json!({"head": {"time": 0, "txs": [{"gas": 5}]}}),
                Some("/head/time is 0 instead of 1"),
            ),
            (
                json!({"head": {"time": 3, "txs": [{}]}}),
                Some("/head/txs/0/gas is null instead of 5"),
            ),
            (
                json!({"head": {"time": 1, "txs": []}}),
                Some(r#"/head/txs is [] instead of [{"gas":5}]"#),
            ),
        ] {
            let found = request.describe_difference(&before, &result, &after);
            assert_eq!(found.as_deref(), difference);
        }
    }
}
