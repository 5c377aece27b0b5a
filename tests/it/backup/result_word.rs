//! The result word that begins the output of `backup`, `backups` and `restore`.

use std::fs;
use std::path::Path;

use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

const GENERATE: &str = "generate --nodes a.example:50050,b.example:50050,c.example:50050 \
                        --server-ids a,b,c --initial-leader a --output-dir state";
const SAMPLE_HEAD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/examples/sample-block.json");

/// Runs a command that must succeed, and returns its standard output followed by its standard
/// error.
fn output_of(dir: &Path, command: &str) -> String {
    run_line(dir, command).expect_exit(0).text()
}

/// Runs a command, and returns the word that begins its output, such as `OK`.
fn result_word(dir: &Path, command: &str) -> String {
    output_of(dir, command)
        .split(':')
        .next()
        .unwrap()
        .to_owned()
}

fn generate_with_head(dir: &Path) {
    fs::copy(SAMPLE_HEAD, dir.join("head.json")).unwrap();
    output_of(dir, &format!("{GENERATE} --unsafe-head head.json"));
}

#[test]
fn backup_and_restore_of_generated_state_are_ok_without_findings_or_next_steps() {
    let dir = temp_dir();
    generate_with_head(dir.path());
    for command in [
        "backup state backups",
        "backups list backups",
        "backups prune backups --keep 1",
        "restore backups state --force",
    ] {
        let output = output_of(dir.path(), command);
        assert!(output.starts_with("OK: "), "{command}: {output}");
        // Only `backup` warns, because the state is unused.
        let warning_count = usize::from(command.starts_with("backup "));
        assert_eq!(output.matches("warning").count(), warning_count, "{output}");
        assert!(!output.contains("Next step"), "{command}: {output}");
        // The files cannot show whether the chain has advanced since the backup.
        let is_restore = command.starts_with("restore ");
        assert_eq!(output.contains("recover plan"), is_restore, "{output}");
    }
}

#[test]
fn backups_verify_and_verify_print_the_same_result_word() {
    for (has_head, source, expected) in [
        (true, "state", "OK"),
        (false, "state", "WARNING"),
        (true, "state/a state/b", "OK"),
    ] {
        let dir = temp_dir();
        if has_head {
            generate_with_head(dir.path());
        } else {
            output_of(dir.path(), GENERATE);
        }
        output_of(dir.path(), &format!("backup {source} backups"));
        let name = fs::read_dir(dir.path().join("backups"))
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .file_name();
        let of_backup = result_word(
            dir.path(),
            &format!("backups verify backups/{}", name.display()),
        );
        let of_state = result_word(dir.path(), &format!("verify {source}"));
        assert_eq!([of_backup, of_state], [expected; 2], "{source}");
    }
}
