//! The first blocks of both chains, and the rollup configuration that joins them.

/// All forks up to Prague; at the system config's address it holds who signs blocks.
const L1: &str = include_str!("../../../oracle/stack/l1.json");
/// All forks up to Jovian. No contract of the L2 is needed but the two that blocks are made with.
const L2: &str = include_str!("../../../oracle/stack/l2.json");
const ROLLUP: &str = include_str!("../../../oracle/stack/rollup.json");

/// Two chains that begin at the same second.
pub struct Genesis {
    time: i64,
    /// Genesis of the L1, as op-geth reads it.
    pub l1: Vec<u8>,
    /// Genesis of the L2.
    pub l2: Vec<u8>,
}

impl Genesis {
    /// Chains that begin now.
    pub fn now() -> Genesis {
        Genesis::at(jiff::Timestamp::now().as_second())
    }

    fn at(time: i64) -> Genesis {
        let with_time = |text: &str| {
            text.replace("\"TIME\"", &format!("\"{time:#x}\""))
                .into_bytes()
        };
        Genesis {
            time,
            l1: with_time(L1),
            l2: with_time(L2),
        }
    }

    /// The rollup configuration, once the hashes of both first blocks are known.
    pub fn rollup(&self, l1: &str, l2: &str) -> Vec<u8> {
        let text = ROLLUP.replace("\"TIME\"", &self.time.to_string());
        text.replace("L1_HASH", l1)
            .replace("L2_HASH", l2)
            .into_bytes()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn both_chains_and_the_configuration_begin_at_one_time() {
        let genesis = Genesis::at(0x6abc);
        let json = |bytes: &[u8]| serde_json::from_slice::<Value>(bytes).unwrap();
        assert_eq!(
            (
                &json(&genesis.l1)["timestamp"],
                &json(&genesis.l2)["timestamp"]
            ),
            (&"0x6abc".into(), &"0x6abc".into())
        );
        let rollup = json(&genesis.rollup("0x1", "0x2"));
        assert_eq!(rollup["genesis"]["l2_time"], 0x6abc);
        assert_eq!(
            (
                &rollup["genesis"]["l1"]["hash"],
                &rollup["genesis"]["l2"]["hash"]
            ),
            (&"0x1".into(), &"0x2".into())
        );
    }
}
