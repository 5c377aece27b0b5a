//! Tests the names, the precedence and the syntax of environment variables and config keys.

use super::names::{FlagNames, SAFETY_OVERRIDE_FLAGS, SHARED_FLAGS};
use super::*;

/// Creates an environment from variables whose names lack the common prefix.
fn environment(env_vars: &[(&str, &str)]) -> Environment {
    Environment::new(
        env_vars
            .iter()
            .map(|(name, value)| (format!("{ENV_PREFIX}{name}").into(), value.into())),
    )
}

/// Applies variables to a command line, and returns the resulting arguments and the notes.
fn apply_with_notes(env_vars: &[(&str, &str)], args: &[&str]) -> (Vec<String>, Vec<String>) {
    let command = crate::cli::command();
    let mut argv = Argv::from_strs(&command, args.iter().copied());
    let notes = environment(env_vars).apply(&mut argv);
    (argv.to_strings(), notes)
}

/// Applies variables to a command line, and returns the resulting arguments.
fn apply(env_vars: &[(&str, &str)], args: &[&str]) -> Vec<String> {
    let (args, _notes) = apply_with_notes(env_vars, args);
    args
}

/// A long flag of one subcommand.
#[derive(Debug)]
struct DeclaredFlag {
    /// The subcommand as it appears in variables, such as `LOG_EXPORT_`.
    subcommand: String,
    long: String,
    env_vars: Vec<String>,
}

/// Returns the long flags of all subcommands, including those without a variable.
fn declared_flags() -> Vec<DeclaredFlag> {
    declared_flags_below(&crate::cli::command(), &[])
}

/// Returns the long flags of the command at `path`, and of its subcommands.
fn declared_flags_below(command: &Command, path: &[&str]) -> Vec<DeclaredFlag> {
    let mut flags = Vec::new();
    for arg in command.get_arguments() {
        let Some(long) = arg.get_long() else { continue };
        flags.push(DeclaredFlag {
            subcommand: path.iter().map(|name| to_env_case(name) + "_").collect(),
            long: long.to_owned(),
            env_vars: FlagNames::new(path, arg)
                .map(|names| names.env_vars)
                .unwrap_or_default(),
        });
    }
    for subcommand in command.get_subcommands() {
        flags.extend(declared_flags_below(
            subcommand,
            &[path, &[subcommand.get_name()]].concat(),
        ));
    }
    flags
}

#[test]
fn every_flag_has_an_env_var_except_safety_overrides() {
    let flags = declared_flags();
    assert!(flags.len() > 50);
    for flag in flags {
        let name = to_env_case(&flag.long);
        if SAFETY_OVERRIDE_FLAGS.contains(&name.as_str()) {
            assert!(flag.env_vars.is_empty(), "{flag:?}");
        } else {
            assert_eq!(
                flag.env_vars[0],
                format!("{ENV_PREFIX}{}{name}", flag.subcommand)
            );
        }
    }
}

#[test]
fn only_shared_flags_and_those_of_generate_have_an_env_var_without_the_subcommand() {
    for flag in declared_flags() {
        let name = to_env_case(&flag.long);
        let has_general_name = flag.env_vars.contains(&format!("{ENV_PREFIX}{name}"));
        let should_have_general_name = flag.subcommand.is_empty()
            || SHARED_FLAGS.contains(&name.as_str())
            || (flag.subcommand == "GENERATE_" && !SAFETY_OVERRIDE_FLAGS.contains(&name.as_str()));
        assert_eq!(has_general_name, should_have_general_name, "{flag:?}");
    }
}

#[test]
fn different_flags_never_share_an_env_var() {
    let mut flag_by_env_var = BTreeMap::new();
    for flag in declared_flags() {
        for env_var in flag.env_vars {
            if let Some(previous) = flag_by_env_var.insert(env_var.clone(), flag.long.clone()) {
                assert_eq!(previous, flag.long, "{env_var}");
            }
        }
    }
}

#[test]
fn reference_names_the_env_var_of_each_flag() {
    let command = add_env_vars_to_help(crate::cli::command());
    for flag in all_flag_names(&command) {
        if flag.arg.get_long().is_some() {
            let help = flag.arg.get_long_help().unwrap().to_string();
            assert!(
                help.contains(&format!("[env: {}]", flag.env_vars[0])),
                "{help}"
            );
        }
    }
}

#[test]
fn trailing_comment_is_removed() {
    assert_eq!(
        apply(&[("FORMAT", "json  # for jq")], &["info"]),
        ["info", "--format=json"]
    );
    assert_eq!(
        apply(&[("STATE_DIR", "a#b")], &["info"]),
        ["info", "--state-dir=a#b"]
    );
}

#[test]
fn value_is_trimmed_and_empty_value_is_unset() {
    assert_eq!(
        apply(
            &[("INFO_STATE_DIR", " a b\n"), ("FORMAT", " \n")],
            &["info"]
        ),
        ["info", "--state-dir=a b"]
    );
}

#[test]
fn specific_env_var_overrides_shared_one() {
    let both = [("STATE_DIR", "shared"), ("LOG_EXPORT_STATE_DIR", "own")];
    assert_eq!(
        apply(&both, &["log", "export"]),
        ["log", "export", "--state-dir=own"]
    );
    assert_eq!(apply(&both, &["log"]), ["log", "--state-dir=shared"]);
    assert_eq!(
        apply(&[("LOG_STATE_DIR", "a")], &["log", "stats"]),
        ["log", "stats", "--state-dir=a"]
    );
}

#[test]
fn flag_overrides_its_env_var() {
    assert_eq!(
        apply(&[("STATE_DIR", "a")], &["info", "--state-dir", "b"]),
        ["info", "--state-dir=b"]
    );
    assert_eq!(
        apply(&[("RESTORE_FORCE", "1")], &["restore", "--force=false"]),
        ["restore"]
    );
}

#[test]
fn flag_overrides_env_var_of_conflicting_flag() {
    let args = ["compact", "--state-dir=a", "--in-place"];
    assert_eq!(apply(&[("COMPACT_OUTPUT_DIR", "b")], &args), args);
}

#[test]
fn member_flags_override_env_vars_that_name_other_members() {
    let file = ["generate", "--members=a.json"];
    assert_eq!(
        apply(&[("NODES", "old:1"), ("SERVER_IDS", "old")], &file),
        file
    );
    let lists = ["generate", "--nodes=a:1", "--server-ids=a"];
    assert_eq!(apply(&[("GENERATE_MEMBERS", "old.json")], &lists), lists);
}

#[test]
fn general_force_env_var_applies_only_to_generate() {
    assert_eq!(apply(&[("FORCE", "1")], &["restore"]), ["restore"]);
    assert_eq!(
        apply(&[("FORCE", "1")], &["generate"]),
        ["generate", "--force=1"]
    );
}

#[test]
fn general_force_env_var_is_reported_only_where_it_is_ignored() {
    let force = [("FORCE", "1")];
    let (_, notes) = apply_with_notes(&force, &["restore"]);
    assert!(
        matches!(&notes[..], [note] if note.contains("OP_CONDUCTOR_INIT_RESTORE_FORCE")),
        "{notes:?}"
    );
    for args in [
        &["generate"][..],
        &["generate", "--if-absent"],
        &["restore", "--force"],
        &["info"],
    ] {
        assert_eq!(
            apply_with_notes(&force, args).1,
            Vec::<String>::new(),
            "{args:?}"
        );
    }
    assert_eq!(
        apply_with_notes(&[("FORCE", "1"), ("RESTORE_FORCE", "1")], &["restore"]).1,
        Vec::<String>::new()
    );
}

#[test]
fn env_var_without_the_subcommand_applies_without_a_note() {
    for (name, subcommand) in [
        ("NONVOTERS", "generate"),
        ("ELECTION", "generate"),
        ("ONLY", "generate"),
        ("PAGE_SIZE", "generate"),
        ("DRY_RUN", "generate"),
        ("UNSAFE_HEAD", "generate"),
        ("EXECUTION_RPC", "generate"),
        ("BLOCK", "generate"),
        ("RPC_HEADER", "generate"),
        ("MEMBERS", "generate"),
        ("ENTRIES", "info"),
        ("FOR", "verify"),
        ("FAIL_ON", "verify"),
        ("ARCHIVE", "backup"),
    ] {
        let (args, notes) = apply_with_notes(&[(name, "1")], &[subcommand]);
        let flag = format!("--{}=1", name.to_lowercase().replace('_', "-"));
        assert_eq!(args, [subcommand, flag.as_str()]);
        assert_eq!(notes, Vec::<String>::new(), "{name}");
        assert_eq!(warnings_for(name), Vec::<String>::new(), "{name}");
    }
}

#[test]
fn general_env_var_of_generate_has_lowest_precedence_and_affects_no_other_command() {
    let both = [("DRY_RUN", "1"), ("GENERATE_DRY_RUN", "0")];
    assert_eq!(apply(&both, &["generate"]), ["generate"]);
    assert_eq!(apply(&[("DRY_RUN", "1")], &["restore"]), ["restore"]);
}

#[test]
fn general_members_env_var_is_reported_only_if_no_cluster_is_named() {
    let members = ("MEMBERS", "a.toml");
    let (args, notes) = apply_with_notes(&[members], &["status"]);
    assert_eq!(args, ["status"]);
    assert!(
        matches!(&notes[..], [note] if note.ends_with(CLUSTER_ENV_VAR)),
        "{notes:?}"
    );
    for args in [&["status", "http://a"][..], &["generate"], &["info"]] {
        assert_eq!(apply_with_notes(&[members], args).1, Vec::<String>::new());
    }
}

#[test]
fn env_var_of_repeatable_flag_is_split_at_commas() {
    let ignored = ["verify", "--ignore=A", "--ignore=B"];
    assert_eq!(apply(&[("VERIFY_IGNORE", "A, B,\n")], &["verify"]), ignored);
}

#[test]
fn values_are_inserted_before_double_dash() {
    assert_eq!(
        apply(&[("FORMAT", "json")], &["explain", "--", "X"]),
        ["explain", "--format=json", "--", "X"]
    );
}

#[test]
fn env_var_sets_positional_backup_directory() {
    assert_eq!(
        apply(&[("BACKUP_DIR", "b")], &["backups", "list"]),
        ["backups", "list", "b"]
    );
    assert_eq!(
        apply(&[("BACKUP_DIR", "-b")], &["backups", "list"]),
        ["backups", "list", "./-b"]
    );
    assert_eq!(
        apply(&[("BACKUP_DIR", "b")], &["backups", "list", "c"]),
        ["backups", "list", "c"]
    );
}

/// Returns the warnings if only the variable with this suffix is set.
fn warnings_for(name: &str) -> Vec<String> {
    environment(&[(name, "x")]).unknown_env_var_warnings(&crate::cli::command())
}

#[test]
fn unknown_env_var_is_reported_with_a_similar_name() {
    let [warning] = &warnings_for("VERIFY_EXPECTED")[..] else {
        panic!("expected one warning")
    };
    assert_eq!(
        warning.matches("OP_CONDUCTOR_INIT_VERIFY_EXPECT").count(),
        2,
        "both names appear: {warning}"
    );
    assert_eq!(warnings_for("QQQ").len(), 1);
    for name in [
        "LOG_LEVEL",
        "STATE_DIR",
        "RESTORE_FORCE",
        "SERVICE_HOST",
        "PORT_80_TCP",
    ] {
        assert_eq!(warnings_for(name), Vec::<String>::new(), "{name}");
    }
    // A flag that overrides a safety check has no variable, and the operator must learn that.
    assert_eq!(warnings_for("RESTORE_ALLOW").len(), 1);
}

#[test]
fn headers_are_split_at_line_breaks_and_not_at_commas() {
    let headers = ["generate", "--rpc-header=A: b, c", "--rpc-header=D: e"];
    assert_eq!(
        apply(&[("GENERATE_RPC_HEADER", "A: b, c\nD: e\n")], &["generate"]),
        headers
    );
}

/// Applies variables and config files with the given contents, which are named `0.toml`, `1.toml`
/// and so on. Returns each added argument with its origin, or the error message.
fn apply_with_files(
    env_vars: &[(&str, &str)],
    contents: &[&str],
    args: &[&str],
) -> Result<Vec<(String, String)>, String> {
    let dir = tempfile::tempdir().unwrap();
    let dir_prefix = format!("{}/", dir.path().display());
    let mut paths = Vec::new();
    for (index, content) in contents.iter().enumerate() {
        let path = format!("{dir_prefix}{index}.toml");
        std::fs::write(&path, content).unwrap();
        paths.push(path);
    }

    let command = crate::cli::command();
    let mut environment = environment(&[env_vars, &[("CONFIG", &paths.join(":"))]].concat());
    environment
        .read_config_files(&command)
        .map_err(|failure| failure.to_string().replace(&dir_prefix, ""))?;
    let mut argv = Argv::from_strs(&command, args.iter().copied());
    environment.apply(&mut argv);

    let mut added = Vec::new();
    for (arg, token) in argv.to_clap_args().into_iter().zip(&argv.tokens) {
        if let Some(origin) = &token.origin {
            added.push((arg.into_string().unwrap(), origin.replace(&dir_prefix, "")));
        }
    }
    Ok(added)
}

#[test]
fn number_sign_in_a_toml_string_is_not_a_comment() {
    let file = "generate.output-dir = 'site # 2' # a comment";
    let added = apply_with_files(&[], &[file], &["generate"]).unwrap();
    let args: Vec<&str> = added.iter().map(|(arg, _origin)| arg.as_str()).collect();
    assert_eq!(args, ["--output-dir=site # 2"]);
}

#[test]
fn env_var_overrides_files_and_earlier_file_overrides_later_one() {
    let files = [
        "[verify]\nstate-dir = 'own'\nexpect = 'first'",
        "state-dir = 'shared'\nexpect = 'second'\nformat = 'json'",
    ];
    let added = apply_with_files(&[("STATE_DIR", "a")], &files, &["verify"]).unwrap();
    let expected = [
        (
            "--state-dir=a",
            "the environment variable OP_CONDUCTOR_INIT_STATE_DIR",
        ),
        ("--expect=first", "verify.expect in 0.toml"),
        ("--format=json", "format in 1.toml"),
    ];
    assert_eq!(
        added,
        expected.map(|(arg, origin)| (arg.to_owned(), origin.to_owned()))
    );
    // A variable also overrides a key that conflicts with it.
    let in_place = apply_with_files(
        &[("COMPACT_OUTPUT_DIR", "b")],
        &["compact.in-place = true"],
        &["compact"],
    )
    .unwrap();
    assert_eq!(in_place.len(), 1, "{in_place:?}");
}

fn config_error(content: &str) -> String {
    apply_with_files(&[], &[content], &["verify"]).unwrap_err()
}

#[test]
fn unknown_config_key_is_refused_with_a_similar_key() {
    let misspelled = config_error("[verify]\nignored = ['PAY-002']");
    let (message, hint) = misspelled.split_once("\nhint: ").unwrap();
    assert!(
        message.starts_with("error: 0.toml: ") && message.contains("verify.ignored"),
        "{message}"
    );
    assert!(
        hint.contains("verify.ignore") && !hint.contains("verify.ignored"),
        "{hint}"
    );
    assert!(config_error("ignore = ['PAY-002']").contains("verify.ignore"));
    assert!(
        config_error("[restore]\nallow = ['GUARD-001']").contains("restore.allow"),
        "only a flag can override a safety check"
    );
    // A build without `gate` does not know its flags, but must accept them too.
    assert_eq!(
        apply_with_files(&[], &["gate.target = 'v0.9.4'"], &["verify"]),
        Ok(Vec::new())
    );
}

#[test]
fn list_in_env_var_has_the_same_syntax_as_in_its_flag() {
    assert_eq!(
        apply(&[("RECOVER_PLAN_REMOVE", "\"b,c\"")], &["recover", "plan"]),
        ["recover", "plan", "--remove=b", "--remove=c"]
    );
    assert_eq!(
        apply(&[("LOG_TYPE", "[\"command\",\"noop\"]")], &["log"]),
        ["log", "--type=command", "--type=noop"]
    );
    assert_eq!(
        apply(&[("GENERATE_PEER_RPC", "http://a;http://b")], &["generate"]),
        ["generate", "--peer-rpc=http://a", "--peer-rpc=http://b"]
    );
}
