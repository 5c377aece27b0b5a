//! Reads the commands that the manual gives for an unsafe head mismatch.

use op_conductor_init::testing::symptoms;

use super::MISMATCH_MESSAGE;

const RUNBOOK: &str = include_str!("../../../docs/runbooks/chain-halted.md");

/// A text that identifies each command of a manual start, with the placeholder that the test fills in.
const MANUAL_START: [&str; 7] = [
    " member pause ",
    "admin_sequencerActive",
    "optimism_syncStatus",
    "0x1267",
    " member transfer sequencer-2 ",
    "HASH",
    " member resume ",
];

pub(crate) struct RunbookCommands {
    /// The transfer of leadership to the server `ID`.
    pub(super) transfer_to_id: &'static str,
    pub(super) replay: &'static str,
    /// The commands of the section "Start the sequencer manually".
    pub(super) manual_start: [&'static str; 7],
}

impl RunbookCommands {
    /// Reads the commands, and asserts that the fix for op-conductor's log message leads to them.
    pub(crate) fn from_runbook() -> RunbookCommands {
        let fix = documented_fix();
        assert!(fix.contains("(chain-halted.md#start-the-sequencer-manually)"));
        assert!(fix.contains("(chain-halted.md#replay-blocks)"));
        let transfer_to_id = fix
            .split('`')
            .find(|code| code.contains(" member transfer ID "))
            .unwrap();
        assert!(transfer_to_id.contains("--members config.toml"));

        let replay = runbook_section("Replay blocks")
            .lines()
            .find(|line| line.contains("--node-rpc"))
            .unwrap();

        let calls: Vec<&str> = runbook_section("Start the sequencer manually")
            .lines()
            .map(str::trim_start)
            .filter(|line| {
                line.starts_with("rpc ") || line.starts_with("op-conductor-init member ")
            })
            .collect();
        for (call, text) in calls.iter().zip(MANUAL_START) {
            assert!(call.contains(text), "{text:?} is not in {call}");
        }
        RunbookCommands {
            transfer_to_id,
            replay,
            manual_start: calls.try_into().unwrap(),
        }
    }
}

/// Returns the fix that `explain` prints for op-conductor's log message.
fn documented_fix() -> &'static str {
    let [symptom] = symptoms::in_line(&format!("lvl=error err=\"{MISMATCH_MESSAGE}\""))[..] else {
        panic!("expected exactly one symptom")
    };
    &symptom.cure
}

fn runbook_section(heading: &str) -> &'static str {
    RUNBOOK
        .split("\n## ")
        .find(|section| section.starts_with(heading))
        .expect("the runbook has this heading")
}
