//! Server ids and paths cannot inject lines, GitHub workflow commands or control characters into
//! the output.

use std::fs;
use std::path::Path;

use crate::common::command::run_in;
use crate::common::state::create_test_cluster;
use crate::common::{SplitMix, temp_dir};

/// Returns four random fragments that have a special meaning to terminals, shells or GitHub.
fn random_fragments(random: &mut SplitMix) -> String {
    const FRAGMENTS: [&str; 8] = [
        "n",
        " ",
        "\n",
        "\r",
        "\u{202e}",
        "##[error]FORGED",
        "'",
        "\u{1b}[2J",
    ];
    (0..4)
        .map(|_| FRAGMENTS[random.index(FRAGMENTS.len())])
        .collect()
}

/// Runs a command, and asserts that its output has no forged line and no unescaped control
/// sequence.
fn assert_output_is_escaped(dir: &Path, args: &[&str]) {
    let output = run_in(dir, args);
    for line in output.stdout.lines().chain(output.stderr.lines()) {
        let is_forged = line.trim_start().starts_with("FORGED")
            || line.trim_start().starts_with("::error title=FORGED");
        let has_control_sequence =
            line.contains("##[") || line.contains(['\u{202e}', '\u{1b}', '\r']);
        assert!(!is_forged, "{args:?}: {line:?}\n{output}");
        assert!(!has_control_sequence, "{args:?}: {line:?}\n{output}");
    }
}

#[test]
fn names_cannot_inject_lines_or_workflow_commands() {
    let mut random = SplitMix(1);
    for _ in 0..6 {
        let name = format!(
            "a{}\nFORGED{}\n::error title=FORGED::{}",
            random_fragments(&mut random),
            random_fragments(&mut random),
            random_fragments(&mut random)
        );

        // Use the name both for the state directory and for a server in it.
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        fs::rename(state.join("c"), state.join(&name)).unwrap();
        let state_dir = dir.path().join(&name);
        fs::rename(state, &state_dir).unwrap();
        let server_dir = state_dir.join(&name);
        let state_dir = state_dir.to_str().unwrap();
        let server_dir = server_dir.to_str().unwrap();

        for args in [
            &["info", "--state-dir", state_dir][..],
            &["verify", "--state-dir", state_dir],
            &["verify", "--state-dir", state_dir, "--format", "github"],
            &["verify", "--state-dir", server_dir],
            &["log", "--state-dir", state_dir],
            &["recover", "plan", state_dir],
            &[
                "backup",
                "--state-dir",
                state_dir,
                "--backup-dir",
                &format!("{state_dir}-backups"),
            ],
            &[
                "generate",
                "--server-ids",
                &name,
                "--nodes",
                &name,
                "--initial-leader",
                &name,
            ],
        ] {
            assert_output_is_escaped(dir.path(), args);
        }
    }
}
