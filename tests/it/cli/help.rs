//! Tests of `--help`, `-h` and the man pages.

use std::fs;

use insta::assert_snapshot;

use crate::common::command::{command, run, run_in};
use crate::common::output::Capture;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn help_lists_the_subcommands_and_the_exit_status() {
    let help = run_line(temp_dir().path(), "--help").transcript();

    // The description of `gate` depends on its feature, so the snapshot omits it.
    let gate_line = help.lines().find(|line| line.starts_with("  gate  "));
    assert_eq!(
        gate_line.unwrap().contains("--features gate"),
        !cfg!(feature = "gate"),
        "only a build without the feature marks the command"
    );
    let lines: Vec<&str> = help
        .lines()
        .filter(|line| !line.starts_with("  gate  "))
        .collect();
    assert_snapshot!(lines.join("\n").replace("\n\n\n", "\n\n"));
}

#[test]
fn help_of_generate_explains_each_flag() {
    assert_snapshot!(run_line(temp_dir().path(), "generate --help").transcript());
}

#[cfg(feature = "gate")]
#[test]
fn help_of_gate_explains_each_flag() {
    assert_snapshot!(run_line(temp_dir().path(), "gate --help").stdout);
}

#[cfg(feature = "gate")]
#[test]
fn reference_of_gate_lists_the_checks() {
    run_line(temp_dir().path(), "explain reference/cli#gate")
        .expect_in_stdout("\n  first-leader  ")
        .expect_in_stdout("\n  state-left  ");
}

/// Returns the long flags that have a row in a help page. Descriptions are indented further.
fn listed_flags(help: &str) -> Vec<&str> {
    let (_, options) = help.split_once("\nOptions:\n").unwrap();
    let rows = options.split("\nExamples:\n").next().unwrap().lines();
    rows.filter(|row| row.starts_with("  -") || row.starts_with("      --"))
        .filter_map(|row| row.split([' ', '[']).find(|word| word.starts_with("--")))
        .collect()
}

/// Returns the name of every command that has a man page, such as `recover plan`.
fn command_names() -> Vec<String> {
    let dir = temp_dir();
    run_line(dir.path(), "man --output-dir .").expect_exit(0);
    let mut names = Vec::new();
    for page in fs::read_dir(dir.path()).unwrap() {
        let file_name = page.unwrap().file_name().into_string().unwrap();
        if let Some(name) = file_name.strip_prefix("op-conductor-init-") {
            names.push(name.trim_end_matches(".1").replacen('-', " ", 1));
        }
    }
    assert!(names.len() > 40, "{names:?}");
    names
}

#[test]
fn every_command_has_a_short_page_and_a_complete_reference() {
    let dir = temp_dir();
    for command in command_names() {
        let anchor = command.replace(' ', "-");
        let help = run_line(dir.path(), &format!("{command} --help")).stdout;
        assert!(help.lines().count() <= 160, "{help}");
        for line in help.lines().filter(|line| !line.starts_with("Usage:")) {
            assert!(line.chars().count() <= 80, "{command}: {line}");
        }

        let query = format!("explain reference/cli#{anchor}");
        assert!(help.ends_with(&format!("{query}\n")), "{help}");
        let reference = run_line(dir.path(), &query).expect_exit(0).stdout;
        let mut flags = listed_flags(&help);
        let mut reference_flags = listed_flags(&reference);
        flags.sort_unstable();
        reference_flags.sort_unstable();
        assert!(flags.contains(&"--quiet"), "{help}");
        assert_eq!(flags, reference_flags, "{command}");
    }
}

#[test]
fn reference_of_a_command_names_its_variables_in_text_and_json() {
    let dir = temp_dir();
    let variable = "OP_CONDUCTOR_INIT_LOG_IMPORT_PAGE_SIZE";
    run_line(dir.path(), "explain docs/reference/cli.md#log-import").expect_in_stdout(variable);

    let report = run_line(dir.path(), "explain reference/cli#log-import --json").json();
    let document = &report["document"];
    assert_eq!(document["name"], "reference/cli");
    assert_eq!(document["title"], "log import");
    assert!(document["markdown"].as_str().unwrap().contains(variable));
}

#[test]
fn short_help_fits_on_one_screen() {
    let mut commands = command_names();
    // The empty string stands for the top-level help.
    commands.push(String::new());

    let dir = temp_dir();
    let mut too_large = String::new();
    for command in commands {
        let text = run_line(dir.path(), &format!("{command} -h"))
            .expect_exit(0)
            .stdout;
        assert!(text.contains("Usage: op-conductor-init"), "{text}");
        // A description that is cut inside `...` ends with two dots.
        assert!(!text.contains(",..\n"), "{text}");
        if text.lines().count() >= 24 || text.lines().any(|line| line.chars().count() > 80) {
            too_large += &text;
        }
    }
    assert!(too_large.is_empty(), "{too_large}");
}

#[test]
fn short_help_shows_the_common_flags_and_the_first_examples() {
    let dir = temp_dir();
    let pages = ["generate -h", "member -h", "recover plan -h"]
        .map(|line| run_line(dir.path(), line).stdout);
    assert_snapshot!(pages.join("--\n"));
}

#[test]
fn help_does_not_depend_on_the_environment() {
    let dir = temp_dir();
    for args in [
        &["-h"][..],
        &["--help"],
        &["generate", "-h"],
        &["generate", "--help"],
        &["explain", "reference/cli#generate"],
    ] {
        let with_variables = command(dir.path(), args)
            .env(
                "OP_CONDUCTOR_INIT_GENERATE_RPC_HEADER",
                "Authorization: secret",
            )
            .env("OP_CONDUCTOR_INIT_GENERATE_OUTPUT_DIR", "secret")
            .env("COLUMNS", "40")
            .capture()
            .expect_exit(0);
        assert!(!with_variables.text().contains("secret"), "{args:?}");
        assert_eq!(with_variables.stdout, run(args).stdout);
    }
}

#[test]
fn short_help_has_what_the_runbooks_need() {
    let dir = temp_dir();
    for (line, parts) in [
        ("-h", &["explain manual"][..]),
        #[cfg(feature = "gate")]
        (
            "gate -h",
            &[
                "--sample",
                "--upgrade <",
                "--conductor-settings ",
                "--format <",
            ],
        ),
        ("generate -h", &["--unsafe-head <", "--execution-rpc <"]),
        ("recover -h", &["Recover from a lost quorum"]),
        (
            "recover plan -h",
            &["--allow <", "--op-nodes <", "--verbose"],
        ),
        ("status -h", &["--watch", "[default: text]", "prometheus"]),
    ] {
        let text = run_line(dir.path(), line).stdout;
        for part in parts {
            assert!(text.contains(part), "{part}: {text}");
        }
    }
}

#[test]
fn help_of_each_command_has_examples_and_the_exit_status() {
    let dir = temp_dir();
    let subcommands = [
        "generate",
        "info",
        "verify",
        "status",
        "explain",
        "log",
        "pages",
        "snapshot",
        "compact",
        "backup",
        "backups",
        "restore",
        "undo",
        "recover",
        "completions",
        "man",
    ];
    for subcommand in subcommands {
        let help = run_in(dir.path(), &[subcommand, "--help"]).stdout;
        for part in ["Examples:", "\nExit status"] {
            assert!(help.contains(part), "{subcommand} --help has no {part:?}");
        }
    }
}

#[test]
fn help_states_the_rule_for_variables_once_and_the_man_page_names_them() {
    let dir = temp_dir();
    let help = run_line(dir.path(), "generate --help").stdout;
    assert_eq!(
        help.matches("OP_CONDUCTOR_INIT_<COMMAND>_<FLAG>").count(),
        1
    );
    assert!(!help.contains("OP_CONDUCTOR_INIT_GENERATE_"), "{help}");

    run_line(dir.path(), "man --output-dir .").expect_exit(0);
    let page = fs::read_to_string(dir.path().join("op-conductor-init-generate.1")).unwrap();
    assert!(page.contains("OP_CONDUCTOR_INIT_GENERATE_PAGE_SIZE"));
}

#[test]
fn help_usage_errors_and_the_reference_show_the_same_usage() {
    let dir = temp_dir();
    for subcommand in [
        "info",
        "verify",
        "log",
        "log search",
        "log import",
        "log cut",
        "snapshot show",
        "compact",
        "salvage",
        "backup",
        "restore",
        "recover apply",
    ] {
        let [short_help, long_help, error] = ["-h", "--help", "--nope"].map(|flag| {
            let text = run_line(dir.path(), &format!("{subcommand} {flag}")).transcript();
            let usage = text.lines().find(|line| line.starts_with("Usage: "));
            usage.unwrap().to_owned()
        });
        assert_eq!([&short_help, &error], [&long_help; 2]);
        assert!(!long_help.contains("--state-dir"), "{long_help}");
        let query = format!("explain reference/cli#{}", subcommand.replace(' ', "-"));
        let reference = run_line(dir.path(), &query).stdout;
        assert!(reference.contains(&format!("{long_help}\n")), "{long_help}");
    }
}

#[cfg(not(feature = "gate"))]
#[test]
fn build_without_gate_explains_how_to_enable_it() {
    run_line(temp_dir().path(), "gate --help")
        .expect_in_stdout("cargo install --path . --features gate");

    run_line(temp_dir().path(), "gate --state-dir x")
        .expect_exit(2)
        .expect_in_stderr("--features gate");
}

#[test]
fn help_of_inspection_and_repair_commands_has_examples() {
    let dir = temp_dir();
    let subcommands = [
        "log",
        "pages",
        "snapshot",
        "compact",
        "salvage",
        "log search",
        "log diff",
        "log stats",
        "log export",
        "log import",
        "log cut",
    ];

    let help = subcommands
        .map(|subcommand| run_line(dir.path(), &format!("{subcommand} --help")).transcript())
        .join("\n");

    assert!(help.lines().all(|line| line.len() <= 80), "{help}");
    assert_snapshot!(help);
}

#[test]
fn completions_and_man_pages_are_generated() {
    let dir = temp_dir();
    for shell in ["bash", "zsh", "fish"] {
        let output = run_in(dir.path(), &["completions", shell]).expect_exit(0);
        assert!(output.stdout.contains("generate"), "{shell}");
    }

    run_line(dir.path(), "man --output-dir .").expect_exit(0);
    let page = fs::read_to_string(dir.path().join("op-conductor-init-verify.1")).unwrap();
    assert!(page.contains("state\\-dir"), "{page}");
    run_line(dir.path(), "man --output-dir nowhere").expect_exit(2);
}
