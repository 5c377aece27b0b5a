//! Identifies the user's rollup configuration in a report.

use serde::{Deserialize, Serialize};

use crate::gate::sha256;

/// The identity of the file that `--rollup-config` names.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct RollupConfig {
    /// The id of the L2 chain, unless the file lacks it or has a number of more than 64 bits.
    pub(crate) chain_id: Option<u64>,
    /// The SHA-256 of the text that the releases get. It is that of the file, unless the file has a
    /// byte order mark.
    pub(crate) sha256: String,
}

#[derive(Deserialize)]
struct ChainFields {
    l2_chain_id: u64,
}

impl RollupConfig {
    pub(in crate::gate) fn identify(json: &[u8]) -> RollupConfig {
        let fields = serde_json::from_slice::<ChainFields>(json).ok();
        RollupConfig {
            chain_id: fields.map(|fields| fields.l2_chain_id),
            sha256: sha256(json),
        }
    }
}
