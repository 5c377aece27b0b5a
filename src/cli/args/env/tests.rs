use super::names::{Flag, OF_GENERATE, OVERRIDES, SHARED, upper};
use super::*;

fn environment(variables: &[(&str, &str)]) -> Environment {
    Environment::new(
        variables
            .iter()
            .map(|(name, value)| (format!("{PREFIX}{name}").into(), value.into())),
    )
}

fn line<'a>(command: &'a Command, words: &[&str]) -> Line<'a> {
    Line::new(
        command,
        &["op-conductor-init"]
            .iter()
            .chain(words)
            .map(OsString::from)
            .collect::<Vec<_>>(),
    )
}

/// The words after the program's name, and the notes.
fn noted(variables: &[(&str, &str)], words: &[&str]) -> (Vec<String>, Vec<String>) {
    let command = crate::cli::command();
    let mut line = line(&command, words);
    let notes = environment(variables).apply(&mut line);
    (
        line.words()
            .into_iter()
            .skip(1)
            .map(|word| word.into_string().unwrap())
            .collect(),
        notes,
    )
}

fn applied(variables: &[(&str, &str)], words: &[&str]) -> Vec<String> {
    noted(variables, words).0
}

/// Of each flag of each verb: the verb, the flag, the variables.
fn all() -> Vec<(String, String, Vec<String>)> {
    fn add(verb: &Command, names: &[&str], all: &mut Vec<(String, String, Vec<String>)>) {
        let path: String = names.iter().map(|name| upper(name) + "_").collect();
        for arg in verb.get_arguments().filter(|arg| arg.get_long().is_some()) {
            let variables = Flag::new(names, arg)
                .map(|flag| flag.variables)
                .unwrap_or_default();
            all.push((
                path.clone(),
                format!("--{}", arg.get_long().unwrap()),
                variables,
            ));
        }
        verb.get_subcommands()
            .for_each(|below| add(below, &[names, &[below.get_name()]].concat(), all));
    }
    let mut all = Vec::new();
    add(&crate::cli::command(), &[], &mut all);
    all
}

#[test]
fn every_flag_of_every_verb_has_its_variable_but_overrides_of_guards() {
    assert!(all().len() > 50);
    for (verb, flag, names) in all() {
        let name = upper(flag.trim_start_matches("--"));
        if OVERRIDES.contains(&name.as_str()) {
            assert_eq!(names, Vec::<String>::new(), "{verb}{flag}");
        } else {
            assert_eq!(names[0], format!("{PREFIX}{verb}{name}"), "{verb}{flag}");
        }
    }
}

#[test]
fn names_without_a_verb_are_those_of_harmless_flags_and_of_the_go_tool() {
    for (verb, flag, names) in all() {
        let name = upper(flag.trim_start_matches("--"));
        let short = names.contains(&format!("{PREFIX}{name}"));
        let may = verb.is_empty()
            || SHARED.contains(&name.as_str())
            || (verb == "GENERATE_" && OF_GENERATE.contains(&name.as_str()));
        assert_eq!(short, may, "{verb}{flag}");
    }
}

#[test]
fn one_name_means_one_flag() {
    let mut flags = BTreeMap::<String, String>::new();
    for (_, flag, names) in all() {
        for name in names {
            assert_eq!(
                flags.entry(name.clone()).or_insert_with(|| flag.clone()),
                &flag,
                "{name}"
            );
        }
    }
}

#[test]
fn help_names_the_variables_of_each_flag() {
    let command = documented(crate::cli::command(), &[]);
    for Flag { arg, variables, .. } in all_flags(&command)
        .into_iter()
        .filter(|flag| flag.arg.get_long().is_some())
    {
        let help = arg.get_long_help().unwrap().to_string();
        assert!(help.contains(&format!("[env: {}]", variables[0])), "{help}");
    }
}

#[test]
fn a_comment_behind_a_value_is_left_out() {
    assert_eq!(
        applied(&[("FORMAT", "json  # for jq")], &["info"]),
        ["info", "--format=json"]
    );
    assert_eq!(
        applied(&[("STATE_DIR", "a#b")], &["info"]),
        ["info", "--state-dir=a#b"]
    );
}

#[test]
fn a_value_is_trimmed_and_an_empty_one_is_unset() {
    assert_eq!(
        applied(
            &[("INFO_STATE_DIR", " a b\n"), ("FORMAT", " \n")],
            &["info"]
        ),
        ["info", "--state-dir=a b"]
    );
}

#[test]
fn the_verbs_own_variable_goes_before_the_shared_one() {
    let both = [("STATE_DIR", "shared"), ("LOG_EXPORT_STATE_DIR", "own")];
    assert_eq!(
        applied(&both, &["log", "export"]),
        ["log", "export", "--state-dir=own"]
    );
    assert_eq!(applied(&both, &["log"]), ["log", "--state-dir=shared"]);
    assert_eq!(
        applied(&[("LOG_STATE_DIR", "a")], &["log", "stats"]),
        ["log", "stats", "--state-dir=a"]
    );
}

#[test]
fn a_flag_goes_before_its_variable() {
    assert_eq!(
        applied(&[("STATE_DIR", "a")], &["info", "--state-dir", "b"]),
        ["info", "--state-dir=b"]
    );
    let force = ["restore", "--force=false"];
    assert_eq!(applied(&[("RESTORE_FORCE", "1")], &force), force);
}

#[test]
fn a_flag_goes_before_the_variable_of_a_flag_that_it_conflicts_with() {
    let words = ["compact", "--state-dir=a", "--in-place"];
    assert_eq!(applied(&[("COMPACT_OUTPUT_DIR", "b")], &words), words);
}

#[test]
fn members_that_are_given_go_before_variables_that_name_others() {
    let file = ["generate", "--members=a.json"];
    assert_eq!(
        applied(&[("NODES", "old:1"), ("SERVER_IDS", "old")], &file),
        file
    );
    let lists = ["generate", "--nodes=a:1", "--server-ids=a"];
    assert_eq!(applied(&[("GENERATE_MEMBERS", "old.json")], &lists), lists);
}

#[test]
fn force_of_generate_forces_no_restore() {
    assert_eq!(applied(&[("FORCE", "1")], &["restore"]), ["restore"]);
    assert_eq!(
        applied(&[("FORCE", "1")], &["generate"]),
        ["generate", "--force=1"]
    );
}

#[test]
fn force_of_generate_is_reported_only_where_it_is_ignored() {
    let force = [("FORCE", "1")];
    let (_, notes) = noted(&force, &["restore"]);
    assert!(
        matches!(&notes[..], [note] if note.contains("OP_CONDUCTOR_INIT_RESTORE_FORCE")),
        "{notes:?}"
    );
    for words in [
        &["generate"][..],
        &["generate", "--if-absent"],
        &["restore", "--force"],
        &["info"],
    ] {
        assert_eq!(noted(&force, words).1, Vec::<String>::new(), "{words:?}");
    }
    assert_eq!(
        noted(&[("FORCE", "1"), ("RESTORE_FORCE", "1")], &["restore"]).1,
        Vec::<String>::new()
    );
}

#[test]
fn a_name_of_0_1_0_works_after_those_of_today_and_is_noted() {
    let (words, notes) = noted(&[("DRY_RUN", "1")], &["generate"]);
    assert_eq!(words[1], "--dry-run=1");
    assert!(
        matches!(&notes[..], [note] if note.ends_with("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN")),
        "{notes:?}"
    );
    let (words, notes) = noted(
        &[("DRY_RUN", "1"), ("GENERATE_DRY_RUN", "0")],
        &["generate"],
    );
    assert_eq!((words[1].as_str(), notes), ("--dry-run=0", Vec::new()));
    // It was `generate` alone that had it.
    assert_eq!(applied(&[("DRY_RUN", "1")], &["restore"]), ["restore"]);
}

#[test]
fn a_repeatable_flag_takes_commas() {
    let ignored = ["verify", "--ignore=A", "--ignore=B"];
    assert_eq!(
        applied(&[("VERIFY_IGNORE", "A, B,\n")], &["verify"]),
        ignored
    );
}

#[test]
fn values_stand_before_the_words_that_are_no_flags() {
    assert_eq!(
        applied(&[("FORMAT", "json")], &["explain", "--", "X"]),
        ["explain", "--format=json", "--", "X"]
    );
}

#[test]
fn a_directory_of_backups_needs_no_flag() {
    assert_eq!(
        applied(&[("BACKUP_DIR", "b")], &["backups", "list"]),
        ["backups", "list", "b"]
    );
    assert_eq!(
        applied(&[("BACKUP_DIR", "-b")], &["backups", "list"]),
        ["backups", "list", "./-b"]
    );
    assert_eq!(
        applied(&[("BACKUP_DIR", "b")], &["backups", "list", "c"]),
        ["backups", "list", "c"]
    );
}

#[test]
fn a_name_that_means_nothing_is_reported_with_the_nearest_one() {
    let warnings = |name| environment(&[(name, "x")]).warnings(&crate::cli::command());
    let [warning] = &warnings("VERIFY_EXPECTED")[..] else {
        panic!("expected one warning")
    };
    assert_eq!(
        warning.matches("OP_CONDUCTOR_INIT_VERIFY_EXPECT").count(),
        2,
        "both names appear: {warning}"
    );
    assert_eq!(warnings("QQQ").len(), 1);
    for name in [
        "LOG_LEVEL",
        "STATE_DIR",
        "RESTORE_FORCE",
        "SERVICE_HOST",
        "PORT_80_TCP",
    ] {
        assert_eq!(warnings(name), Vec::<String>::new(), "{name}");
    }
    // Overrides of guards have none, and whoever sets one must know.
    assert_eq!(warnings("RESTORE_ALLOW").len(), 1);
}

#[test]
fn a_header_may_have_commas_and_ends_with_its_line() {
    let headers = ["generate", "--rpc-header=A: b, c", "--rpc-header=D: e"];
    assert_eq!(
        applied(&[("GENERATE_RPC_HEADER", "A: b, c\nD: e\n")], &["generate"]),
        headers
    );
}

/// With `files` in the order in which they are named: the words that are added, and where their values come from.
fn with_files(
    variables: &[(&str, &str)],
    files: &[&str],
    words: &[&str],
) -> Result<Vec<(String, String)>, String> {
    let dir = tempfile::tempdir().unwrap();
    let paths: Vec<_> = (0..files.len())
        .map(|number| dir.path().join(format!("{number}.toml")))
        .collect();
    paths
        .iter()
        .zip(files)
        .for_each(|(path, text)| std::fs::write(path, text).unwrap());
    let config = std::env::join_paths(&paths).unwrap().into_string().unwrap();
    let mut environment = environment(&[variables, &[("CONFIG", &config)]].concat());
    let command = crate::cli::command();
    let place = format!("{}/", dir.path().display());
    environment
        .read_files(&command)
        .map_err(|failure| failure.to_string().replace(&place, ""))?;
    let mut line = line(&command, words);
    environment.apply(&mut line);
    let added = |(word, part): (OsString, &crate::cli::args::argv::Part<'_>)| {
        Some((
            word.into_string().unwrap(),
            part.from.as_ref()?.replace(&place, ""),
        ))
    };
    Ok(line
        .words()
        .into_iter()
        .zip(&line.parts)
        .filter_map(added)
        .collect())
}

#[test]
fn a_variable_goes_before_a_file_and_a_file_before_the_next() {
    let files = [
        "[verify]\nstate-dir = 'own'\nexpect = 'first'",
        "state-dir = 'shared'\nexpect = 'second'\nformat = 'json'",
    ];
    let added = with_files(&[("STATE_DIR", "a")], &files, &["verify"]).unwrap();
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
        expected.map(|(word, from)| (word.to_owned(), from.to_owned()))
    );
    // What conflicts with a variable doesn't count either.
    let in_place = with_files(
        &[("COMPACT_OUTPUT_DIR", "b")],
        &["compact.in-place = true"],
        &["compact"],
    )
    .unwrap();
    assert_eq!(in_place.len(), 1, "{in_place:?}");
}

#[test]
fn a_key_that_sets_no_flag_is_an_error_with_the_nearest_one() {
    let error = |text: &str| with_files(&[], &[text], &["verify"]).unwrap_err();
    let misspelt = error("[verify]\nignored = ['PAY-002']");
    let (message, hint) = misspelt.split_once("\nhint: ").unwrap();
    assert!(
        message.starts_with("error: 0.toml: ") && message.contains("verify.ignored"),
        "{message}"
    );
    assert!(
        hint.contains("verify.ignore") && !hint.contains("verify.ignored"),
        "{hint}"
    );
    assert!(error("ignore = ['PAY-002']").contains("verify.ignore"));
    assert!(
        error("[restore]\nallow = ['GUARD-001']").contains("restore.allow"),
        "guards are overridden by hand"
    );
    // Also in a build without the gate, which can't know its flags.
    assert_eq!(
        with_files(&[], &["gate.target = 'v0.9.4'"], &["verify"]),
        Ok(Vec::new())
    );
}

#[test]
fn a_variables_list_is_written_as_that_of_its_flag() {
    let set = |name: &str, value: &str, words: &[&str]| {
        applied(&[(name, value)], words).split_off(words.len())
    };
    assert_eq!(
        set("RECOVER_PLAN_REMOVE", "\"b,c\"", &["recover", "plan"]),
        ["--remove=b", "--remove=c"]
    );
    assert_eq!(
        set("LOG_TYPE", "[\"command\",\"noop\"]", &["log"]),
        ["--type=command", "--type=noop"]
    );
    assert_eq!(
        set("GENERATE_PEER_RPC", "http://a;http://b", &["generate"]),
        ["--peer-rpc=http://a", "--peer-rpc=http://b"]
    );
}
