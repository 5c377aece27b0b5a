//! The words of a step by which the simulated operator decides what to do.

use crate::hints::messages::messages_in;
use crate::project::layers::read_sources;

/// The phrases, in lower case.
const PHRASES: &[&str] = &[
    "`status`",
    "address",
    "afterwards, restart",
    "discard invalid blocks",
    "execution client",
    "halt to return to raft",
    "l1 ",
    "leader's host",
    "op-node",
    "recover plan",
    "replay blocks",
    "restart op-conductor",
    "run `status` there",
    "runbooks/replace-server",
    "start the sequencer manually",
];

/// Returns whether the `text` of a step contains `phrase`, which must be one of the [`PHRASES`].
pub(super) fn says(text: &str, phrase: &str) -> bool {
    assert!(PHRASES.contains(&phrase), "{phrase:?} is not listed");
    text.to_lowercase().contains(phrase)
}

#[test]
fn every_phrase_occurs_in_a_step() {
    let mut steps = Vec::new();
    for (file, source) in read_sources() {
        if file.starts_with("src/cli/render/cluster_status/steps") {
            steps.extend(messages_in(&source));
        }
    }
    for phrase in PHRASES {
        assert!(steps.iter().any(|step| says(step, phrase)), "{phrase:?}");
    }
}
