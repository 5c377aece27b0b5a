//! The genesis files of the test L1 and L2, and the rollup configuration that connects them.

/// The L1 genesis, with all forks up to Prague. The storage at the system config's address names
/// the block signer.
const L1_GENESIS_TEMPLATE: &str = include_str!("../../../oracle/stack/l1.json");
/// The L2 genesis, with all forks up to Jovian. It contains only the two contracts that block
/// production requires.
const L2_GENESIS_TEMPLATE: &str = include_str!("../../../oracle/stack/l2.json");
const ROLLUP_CONFIG_TEMPLATE: &str = include_str!("../../../oracle/stack/rollup.json");
/// The JSON value in the templates that is replaced with the genesis time.
const TIME_PLACEHOLDER: &str = "\"TIME\"";

/// The genesis files of an L1 and an L2 that start at the same second.
pub struct Genesis {
    unix_time: i64,
    /// The L1 genesis, in the JSON format that op-geth reads.
    pub l1: Vec<u8>,
    /// The L2 genesis, in the same format.
    pub l2: Vec<u8>,
}

impl Genesis {
    /// Returns the genesis files of chains that start now.
    pub fn now() -> Genesis {
        Genesis::starting_at(jiff::Timestamp::now().as_second())
    }

    fn starting_at(unix_time: i64) -> Genesis {
        let hex_time = format!("\"{unix_time:#x}\"");
        Genesis {
            unix_time,
            l1: L1_GENESIS_TEMPLATE
                .replace(TIME_PLACEHOLDER, &hex_time)
                .into_bytes(),
            l2: L2_GENESIS_TEMPLATE
                .replace(TIME_PLACEHOLDER, &hex_time)
                .into_bytes(),
        }
    }

    /// Returns the rollup configuration, given the hashes of both genesis blocks.
    pub fn rollup(&self, l1_hash: &str, l2_hash: &str) -> Vec<u8> {
        ROLLUP_CONFIG_TEMPLATE
            .replace(TIME_PLACEHOLDER, &self.unix_time.to_string())
            .replace("L1_HASH", l1_hash)
            .replace("L2_HASH", l2_hash)
            .into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    fn parse_json(bytes: &[u8]) -> Value {
        serde_json::from_slice(bytes).unwrap()
    }

    #[test]
    fn both_chains_and_the_rollup_config_share_the_genesis_time() {
        let genesis = Genesis::starting_at(0x6abc);
        assert_eq!(parse_json(&genesis.l1)["timestamp"], "0x6abc");
        assert_eq!(parse_json(&genesis.l2)["timestamp"], "0x6abc");

        let rollup = parse_json(&genesis.rollup("0x1", "0x2"));
        assert_eq!(rollup["genesis"]["l2_time"], 0x6abc);
        assert_eq!(rollup["genesis"]["l1"]["hash"], "0x1");
        assert_eq!(rollup["genesis"]["l2"]["hash"], "0x2");
    }
}
