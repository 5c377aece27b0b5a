//! `info` shows the role that a server has according to its stored state.

use std::path::Path;

use op_conductor_init::raft::LogType;

use crate::common::command::{THREE, run, shown};
use crate::common::state::{V3_FILE, append};
use crate::common::temp_dir;

fn generate(dir: &Path, flags: &[&str]) -> String {
    let output = run(dir, &[&["generate"], &THREE[..], flags].concat());
    assert!(output.status.success(), "{}", shown(&output));
    shown(&output)
}

/// Returns the role of each server, without the explanation in parentheses.
fn roles(dir: &Path) -> [String; 3] {
    ["sequencer-1", "sequencer-2", "sequencer-3"].map(|id| {
        let text = shown(&run(dir, &["info", &format!("raft-state/{id}")]));
        let role = text
            .lines()
            .find_map(|line| line.strip_prefix("Role:"))
            .unwrap();
        role.split('(').next().unwrap().trim().to_owned()
    })
}

#[test]
fn generated_state_shows_the_planned_roles() {
    for (flags, expected) in [
        (&[][..], ["initial leader", "follower", "follower"]),
        (
            &["--unsafe-head", V3_FILE, "--nonvoters", "sequencer-3"],
            ["initial leader", "follower", "nonvoter"],
        ),
        (&["--election", "open"], ["voter", "voter", "voter"]),
    ] {
        let dir = temp_dir();
        generate(dir.path(), flags);
        assert_eq!(roles(dir.path()), expected, "{flags:?}");
    }
}

#[test]
fn used_state_has_no_initial_leader() {
    let dir = temp_dir();
    generate(dir.path(), &[]);
    append(
        &dir.path().join("raft-state/sequencer-1/raft-log.db"),
        3,
        1005,
        LogType::Noop,
        None,
    );
    assert_eq!(roles(dir.path())[0], "voter");
}

#[test]
fn generate_with_a_head_and_info_print_no_warning() {
    let dir = temp_dir();
    let mut text = generate(dir.path(), &["--unsafe-head", V3_FILE]);
    for path in ["raft-state", "raft-state/sequencer-2"] {
        text += &shown(&run(dir.path(), &["info", path]));
    }
    assert!(!text.to_lowercase().contains("warning"), "{text}");
    insta::assert_snapshot!(text);
}
