//! The seeds of a simulation that were chosen for a situation, and the check that they reach it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// Seeds, each with the facts that make up its situation. The default has no seed.
#[derive(Default)]
pub(crate) struct RegressionSeeds(BTreeMap<u64, BTreeSet<String>>);

impl RegressionSeeds {
    /// Reads a TOML file whose keys are seeds. `path` is relative to the directory `tests`.
    pub(crate) fn read(path: &str) -> RegressionSeeds {
        let tests_dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
        RegressionSeeds::parse(&fs::read_to_string(tests_dir.join(path)).unwrap())
    }

    pub(crate) fn parse(text: &str) -> RegressionSeeds {
        let table: BTreeMap<String, BTreeSet<String>> = toml::from_str(text).unwrap();
        let mut situations = BTreeMap::new();
        for (seed, facts) in table {
            assert!(!facts.is_empty(), "seed {seed} has no situation");
            situations.insert(seed.parse().unwrap(), facts);
        }
        RegressionSeeds(situations)
    }

    /// Returns the seeds in ascending order.
    pub(crate) fn seeds(&self) -> Vec<u64> {
        self.0.keys().copied().collect()
    }

    /// Returns the same seeds with only those facts for which `is_selected` is true.
    pub(crate) fn select_facts(&self, is_selected: impl Fn(&str) -> bool) -> RegressionSeeds {
        let mut situations = self.0.clone();
        for facts in situations.values_mut() {
            facts.retain(|fact| is_selected(fact));
        }
        RegressionSeeds(situations)
    }

    /// Describes the facts of the situation of `seed` that are not among the `reached` ones, if any.
    pub(crate) fn find_drift(&self, seed: u64, reached: &BTreeSet<String>) -> Option<String> {
        let missing = Vec::from_iter(self.0.get(&seed)?.difference(reached));
        if missing.is_empty() {
            return None;
        }
        Some(format!("it lacks {missing:?}, and has {reached:?}"))
    }
}
