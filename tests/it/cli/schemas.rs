//! The JSON output of every command matches its schema in docs/schema, even if paths are not UTF-8.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::process::Stdio;

use insta::assert_snapshot;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Deserializer, Value, json};
use tempfile::TempDir;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::program;
use crate::common::schema::{released_validator, schema_errors};
use crate::common::state::{add_snapshot, create_test_cluster};
use crate::common::{assert_matches_schema, temp_dir};
use crate::fixtures::command_line::split_args;
use crate::recover::kept_blocks::{main_branch, start_client, start_dead_client};

/// Runs commands on sample state, and validates their JSON output.
///
/// In a command line, an argument that starts with `@` is a path below `root`. `@state` holds the
/// servers a, b and c, and `@old/a` is a copy of a that also has a snapshot.
struct SchemaChecker {
    _temp_dir: TempDir,
    root: PathBuf,
    /// The names of the schemas against which some output was validated.
    used_schemas: BTreeSet<String>,
}

impl SchemaChecker {
    /// Creates the sample state in a directory called `dir_name`.
    fn new(dir_name: &OsStr) -> SchemaChecker {
        let dir = temp_dir();
        let plain = dir.path().join("plain");
        fs::create_dir(&plain).unwrap();
        let state = create_test_cluster(&plain);

        // The snapshot is in a copy, because a valid cluster this young cannot have one.
        let copy = plain.join("old/a");
        fs::create_dir_all(&copy).unwrap();
        for file in [LOG_FILE, STABLE_FILE] {
            fs::copy(state.join("a").join(file), copy.join(file)).unwrap();
        }
        add_snapshot(&copy, 2, 1);

        let root = dir.path().join(dir_name);
        fs::rename(plain, &root).unwrap();
        SchemaChecker {
            _temp_dir: dir,
            root,
            used_schemas: BTreeSet::new(),
        }
    }

    /// Runs a command line with empty standard input, and asserts that the program does not panic.
    fn execute(&self, line: &str) -> RunOutput {
        let mut command = program();
        for arg in split_args(line) {
            match arg.strip_prefix('@') {
                Some(path) => command.arg(self.root.join(path)),
                None => command.arg(arg),
            };
        }
        let output = command.stdin(Stdio::piped()).capture();

        assert!(!output.stderr.contains("panicked"), "{line}: {output}");
        output
    }

    /// Asserts that `json` holds at least one value and that all values match `schema`. Returns the
    /// first value.
    fn validate(&mut self, schema: &str, json: &str) -> Value {
        let values: Result<Vec<Value>, _> = Deserializer::from_str(json).into_iter().collect();
        let mut values = values.unwrap_or_else(|error| panic!("{schema}: {error}"));
        assert!(!values.is_empty(), "{schema}: no output");
        for value in &values {
            assert_matches_schema(schema, value);
        }
        self.used_schemas.insert(schema.to_owned());
        values.swap_remove(0)
    }

    /// Runs a command line with `--format json`, and checks its exit status and its output. Returns
    /// the first JSON value.
    fn check(&mut self, schema: &str, expected_status: i32, line: &str) -> Value {
        let output = self
            .execute(&format!("{line} --format json"))
            .expect_exit(expected_status);
        self.validate(schema, &output.stdout)
    }

    /// Checks all commands. The order matters, because later steps use and change the files of
    /// earlier ones.
    fn check_all_commands(&mut self) {
        self.check_generate();
        self.check_info_verify_and_explain();
        self.check_log();
        self.check_pages();
        self.check_snapshot();
        let backup = self.check_backup();
        self.check_restore(&backup);
        self.check_compact_and_cut();
        self.check_salvage();
        self.check_undo();
        self.check_errors();
    }

    fn check_generate(&mut self) {
        let generate =
            "generate --nodes a.x:1,b.x:1 --server-ids a,b --initial-leader a --output-dir @new";
        self.check("generate", 0, generate);
        self.check("generate", 0, &format!("{generate} --dry-run"));
        let clients = format!(
            "a={},b={}",
            start_client(main_branch(100)),
            start_dead_client()
        );
        let with_clients = format!("{generate}-with-head --execution-rpc {clients}");
        self.check("generate", 0, &with_clients);
        self.check(
            "generate-if-absent",
            0,
            &format!("{generate} --if-absent --only a"),
        );
    }

    fn check_info_verify_and_explain(&mut self) {
        for state in ["@state", "@state/a"] {
            self.check("info", 0, &format!("info --state-dir {state}"));
            self.check("verify", 0, &format!("verify --state-dir {state}"));
        }
        self.check("explain", 0, "explain");
        self.check("explain", 0, "explain BOLT-001");
        self.check("explain", 0, "explain manual");
        self.check("explain", 0, "explain hard fork");
        self.check("explain", 0, "explain runbooks/replace-server");
        self.check("explain", 0, "explain unsafe head mismatch");
    }

    fn check_log(&mut self) {
        self.check("log", 0, "log --state-dir @state/a");
        self.check("log", 0, "log --state-dir @state/a --payload");
        self.check(
            "log-search",
            0,
            "log search --state-dir @state/a --type command",
        );
        self.check("log-diff", 0, "log diff @state/a @state/a");
        self.check("log-diff", 1, "log diff @state/a @state/b");
        self.check("log-stats", 0, "log stats --state-dir @state/a");

        let exported = self.execute("log export --state-dir @state/a").stdout;
        self.validate("log-export", &exported);
        fs::write(self.root.join("lines"), &exported).unwrap();
        self.check("log-import", 0, "log import --state-dir @imported/a @lines");

        // With a log that has no block, the search finds the block in the snapshot.
        fs::copy(
            self.root.join("new/b/raft-log.db"),
            self.root.join("old/a/raft-log.db"),
        )
        .unwrap();
        self.check("log-search", 0, "log search --state-dir @old/a --block 100");
    }

    fn check_pages(&mut self) {
        let pages = "pages @state/a/raft-log.db";
        for subcommand in ["list", "tree", "meta", "map"] {
            self.check(
                &format!("pages-{subcommand}"),
                0,
                &format!("{pages} {subcommand}"),
            );
        }

        let list = self.check("pages-list", 0, pages);
        for page in 0..list["page_count"].as_u64().unwrap() {
            self.check("pages-show", 0, &format!("{pages} show {page} --hex"));

            let redacted = self.check(
                "pages-show",
                0,
                &format!("{pages} --redact show {page} --hex"),
            );
            let elements = redacted["elements"].as_array().unwrap();
            assert!(elements.iter().all(|element| element["value"].is_null()));
            assert!(redacted["bytes"].is_null());
        }
    }

    fn check_snapshot(&mut self) {
        for subcommand in ["list", "show", "check"] {
            self.check(
                &format!("snapshot-{subcommand}"),
                0,
                &format!("snapshot {subcommand} --state-dir @old/a"),
            );
        }
        self.check("snapshot-check", 0, "snapshot check --state-dir @state/b");
    }

    /// Checks `backup` and `backups`, and returns the `@` path of the new backup.
    fn check_backup(&mut self) -> String {
        let created = self.check(
            "backup",
            0,
            "backup --state-dir @state --backup-dir @backups",
        );
        let name = created["backup"]
            .as_str()
            .unwrap()
            .rsplit('/')
            .next()
            .unwrap();
        let backup = format!("@backups/{name}");

        fs::create_dir(self.root.join("backups/raft-backup-20200101-000000")).unwrap();
        self.check("backups-list", 0, "backups list @backups");
        self.check("backups-directories", 2, "backups list @backups @missing");
        self.check("backups-verify", 0, &format!("backups verify {backup}"));
        self.check("backups-verify-many", 1, "backups verify @backups");
        self.check("backups-prune", 0, "backups prune @backups --keep 1");
        backup
    }

    fn check_restore(&mut self, backup: &str) {
        let restore = format!("restore --backup-dir {backup} --state-dir");
        self.check("restore", 0, &format!("{restore} @restored --dry-run"));
        self.check("restore", 0, &format!("{restore} @restored --force"));

        // A higher term causes a refusal only in state that has been used, so add a snapshot.
        let members = "--nodes a.example:50050,b.example:50050,c.example:50050 --server-ids a,b,c";
        self.check(
            "generate",
            0,
            &format!("generate --output-dir @ahead {members} --initial-leader a --initial-term 50"),
        );
        add_snapshot(&self.root.join("ahead/a"), 1, 50);
        let refused = self.check("restore", 1, &format!("{restore} @ahead --force"));
        assert_eq!(refused["status"], "refused");
    }

    fn check_compact_and_cut(&mut self) {
        self.check(
            "compact",
            0,
            "compact --state-dir @state --output-dir @small",
        );
        self.check("compact", 0, "compact --state-dir @state --in-place");

        self.check("log-cut", 0, "log cut --state-dir @state/c --after 3");
        self.check("log-cut", 1, "log cut --state-dir @state/c --after 2");
        let cut = self.check(
            "log-cut",
            0,
            "log cut --state-dir @state/c --after 2 --allow CUT-001",
        );
        assert_eq!(cut["removed"]["first_index"], 3);
    }

    fn check_salvage(&mut self) {
        self.check(
            "salvage",
            0,
            "salvage --state-dir @state/a --output-dir @salvaged",
        );
        self.check("salvage", 0, "salvage --state-dir @state/a --in-place");

        // Temporarily truncate the log to its meta pages.
        let log = self.root.join("state/a/raft-log.db");
        let intact_bytes = fs::read(&log).unwrap();
        fs::write(&log, &intact_bytes[..2 * 4096]).unwrap();
        let salvaged = self.check("salvage", 1, "salvage --state-dir @state/a --in-place");
        assert!(!salvaged["doubts"].as_array().unwrap().is_empty());
        fs::write(&log, &intact_bytes).unwrap();
    }

    fn check_undo(&mut self) {
        let list = self.check("undo", 0, "undo @state");
        let latest = list["points"].as_array().unwrap().last().unwrap();
        let point = latest["point"].as_str().unwrap();
        self.check("restore", 0, &format!("undo @state {point} --dry-run"));
    }

    fn check_errors(&mut self) {
        let failure = self.check("error", 2, "info --state-dir @nowhere");
        assert_eq!(failure["error"]["exit_status"], 2);

        let usage = self.check("error", 2, "info --state-dirs x");
        assert!(
            usage["error"]["message"]
                .as_str()
                .unwrap()
                .contains("'--state-dirs'")
        );
        assert!(
            usage["error"]["hint"]
                .as_str()
                .unwrap()
                .contains("'--state-dir'")
        );

        // The output directory already exists.
        self.check("error", 1, "compact --state-dir @state --output-dir @small");
    }
}

/// Returns the text of each file in docs/schema, by the name of the schema.
fn read_schemas() -> BTreeMap<String, String> {
    let mut schemas = BTreeMap::new();
    for entry in fs::read_dir("docs/schema").unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap().to_owned();
        schemas.insert(name, fs::read_to_string(&path).unwrap());
    }
    schemas
}

#[test]
fn json_output_of_every_command_matches_its_schema() {
    let mut checker = SchemaChecker::new(OsStr::new("place"));
    checker.check_all_commands();

    // The tests of `gate`, `handover`, `member`, `recover` and `replay` cover the schemas of those commands.
    let mut schemas: BTreeSet<String> = read_schemas().into_keys().collect();
    schemas.retain(|name| {
        !["gate", "handover", "member", "recover-", "replay"]
            .iter()
            .any(|prefix| name.starts_with(prefix))
    });
    assert_eq!(checker.used_schemas, schemas, "every schema must be used");
}

#[test]
#[cfg_attr(target_os = "macos", ignore = "APFS refuses names that are not UTF-8")]
fn non_utf8_paths_are_converted_lossily() {
    let mut checker = SchemaChecker::new(OsStr::from_bytes(b"x\xff"));
    checker.check_all_commands();

    let info = checker.check("info", 0, "info --state-dir @state/a");
    let path = info["nodes"][0]["path"].as_str().unwrap();
    assert!(path.ends_with("/x\u{fffd}/state/a"));
}

/// A validator that uses the current schemas must accept the output of later releases.
#[test]
fn schemas_allow_additional_keys() {
    for (name, text) in read_schemas() {
        assert!(!text.contains("\"additionalProperties\": false"), "{name}");
    }
}

/// Every test that validates output thereby also checks that the previous release's users can read it.
#[test]
fn output_is_validated_against_the_current_and_the_released_schema() {
    let errors = schema_errors("verify", &json!({"verdict": "fine"}));
    let (released, current): (Vec<_>, Vec<_>) = errors
        .iter()
        .partition(|error| error.contains("previous release"));
    assert!(!released.is_empty() && !current.is_empty(), "{errors:?}");
}

#[test]
fn released_schema_accepts_only_the_additions_that_it_leaves_open() {
    let validator = released_validator(json!({
        "properties": {
            "names": { "additionalProperties": { "type": "array" } },
            "closed": { "enum": ["a"] },
            "open": { "description": "Later releases may add values.", "oneOf": [{ "const": "a" }] }
        }
    }));
    assert!(validator.is_valid(&json!({"new": 1, "open": "b", "names": {"new": []}})));
    assert!(!validator.is_valid(&json!({"names": {"new": {}}})));
    assert!(!validator.is_valid(&json!({"closed": "b"})));
    assert!(!validator.is_valid(&json!({"open": 1})));
}

/// Adds the dotted path of each key that `schema` describes to `key_paths`.
fn collect_key_paths(schema: &Value, prefix: &str, key_paths: &mut BTreeSet<String>) {
    let Some(keywords) = schema.as_object() else {
        return;
    };
    for (keyword, value) in keywords {
        if keyword == "properties" || keyword == "$defs" {
            for (key, subschema) in value.as_object().into_iter().flatten() {
                let path = format!("{prefix}.{key}");
                collect_key_paths(subschema, &path, key_paths);
                key_paths.insert(path);
            }
        } else if let Some(subschemas) = value.as_array() {
            for subschema in subschemas {
                collect_key_paths(subschema, prefix, key_paths);
            }
        } else {
            collect_key_paths(value, prefix, key_paths);
        }
    }
}

/// If a line disappears from this snapshot, programs lose a key, and `format_version` must be
/// raised.
#[test]
fn keys_are_only_ever_added() {
    let mut key_paths = BTreeSet::new();
    for (name, text) in read_schemas() {
        let schema: Value = serde_json::from_str(&text).unwrap();
        collect_key_paths(&schema, &name, &mut key_paths);
    }
    assert_snapshot!(key_paths.into_iter().collect::<Vec<_>>().join("\n"));
}
