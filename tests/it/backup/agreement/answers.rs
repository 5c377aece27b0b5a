//! Asks every command about a directory of backups, and reads the answers from its output.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::site::{Upload, Uploads};
use crate::common::assert_matches_schema;
use crate::common::output::RunOutput;

/// The limit of `--max-age` and of the supplied alerts.
pub(super) const MAX_AGE_HOURS: i64 = 26;

/// The addresses of a cluster's members by their ids.
pub(super) type Members = BTreeMap<String, String>;

/// What a command that chooses backups has used.
pub(super) struct Choice<'a> {
    pub(super) command: &'static str,
    /// The backups that it has read. There are none if it has refused or failed.
    pub(super) backups: Vec<&'a Upload>,
    /// The members, if the output has them.
    pub(super) members: Option<Members>,
    pub(super) output: RunOutput,
}

/// Returns the choice of each command, by the name of the command.
pub(super) fn ask_for_choices(uploads: &Uploads) -> BTreeMap<&'static str, Choice<'_>> {
    let choices = [
        ask_list(uploads),
        ask_info(uploads),
        ask_verify(uploads),
        #[cfg(feature = "gate")]
        ask_gate(uploads),
        ask_restore(uploads),
        ask_plan(uploads),
    ];
    choices
        .into_iter()
        .map(|choice| (choice.command, choice))
        .collect()
}

impl<'a> Choice<'a> {
    fn new(
        command: &'static str,
        uploads: &'a Uploads,
        paths: Vec<&Value>,
        members: &Value,
        output: RunOutput,
    ) -> Choice<'a> {
        let paths = paths.into_iter().filter_map(Value::as_str);
        let backups: Vec<_> = paths.map(|path| uploads.find(path)).collect();
        Choice {
            command,
            members: parse_members(members).filter(|_| !backups.is_empty()),
            backups,
            output,
        }
    }
}

fn ask_list(uploads: &Uploads) -> Choice<'_> {
    let output = uploads.dir.run("backups list backups").expect_exit(0);
    let json = output.json();
    assert_matches_schema("backups-list", &json);
    let members = &json["clusters"][0]["members"];
    Choice::new(
        "backups list",
        uploads,
        vec![&json["latest"]],
        members,
        output,
    )
}

fn ask_info(uploads: &Uploads) -> Choice<'_> {
    let output = uploads.dir.run("info backups");
    let json = output.json();
    Choice::new(
        "info",
        uploads,
        column(&json["nodes"], "path"),
        &Value::Null,
        output,
    )
}

fn ask_verify(uploads: &Uploads) -> Choice<'_> {
    let output = uploads.dir.run("verify backups");
    let json = output.json();
    let paths = column(&json["nodes"], "path");
    Choice::new("verify", uploads, paths, &Value::Null, output)
}

/// Runs `gate` without Docker, so that it only builds and checks the state.
#[cfg(feature = "gate")]
fn ask_gate(uploads: &Uploads) -> Choice<'_> {
    use crate::common::command::command;
    use crate::common::output::Capture;

    let dir = uploads.dir.path("", "");
    let output = command(&dir, &["gate", "backups", "--json"])
        .env(
            "DOCKER_HOST",
            format!("unix://{}absent.sock", dir.display()),
        )
        .capture();
    let json = output.json();
    let backup = json["built_from"].get("backup").unwrap_or(&json["state"]);
    Choice::new("gate", uploads, vec![backup], &json["servers"], output)
}

fn ask_restore(uploads: &Uploads) -> Choice<'_> {
    let output = uploads.dir.run("restore backups new --dry-run");
    let json = output.json();
    let mut paths = vec![&json["plan"]["backup"]];
    if output.exit_code() != 0 {
        paths.clear();
    }
    let members = &json["plan"]["nodes"][0]["after"]["configuration"]["servers"];
    Choice::new("restore", uploads, paths, members, output)
}

/// Plans with the two overrides that every recovery from backups needs.
fn ask_plan(uploads: &Uploads) -> Choice<'_> {
    let line = "recover plan backups --allow RECOVER-001,RECOVER-002 --initial-leader a";
    let output = uploads.dir.run(line);
    let json = output.json();
    let mut paths = column(&json["plan"]["inputs"], "path");
    if output.exit_code() != 0 {
        paths.clear();
    }
    Choice::new(
        "recover plan",
        uploads,
        paths,
        &json["plan"]["members"],
        output,
    )
}

/// Returns the ids of the servers without a recent backup, sorted, according to each way to ask.
pub(super) fn ask_for_overdue(uploads: &Uploads) -> [(&'static str, Vec<String>); 3] {
    [
        ("backups list", overdue_ids(uploads, "list", "")),
        ("backups verify", overdue_ids(uploads, "verify", "")),
        ("the alerts", alerted_ids(uploads)),
    ]
}

/// Runs the `subcommand` of `backups` with `--max-age` and `flags`, and returns the sorted ids.
pub(super) fn overdue_ids(uploads: &Uploads, subcommand: &str, flags: &str) -> Vec<String> {
    let line = format!("backups {subcommand} backups --max-age {MAX_AGE_HOURS}h {flags}");
    let output = uploads.dir.run(&line);
    let json = output.json();
    let ids = column(&json["overdue"], "server").into_iter();
    let mut ids: Vec<String> = ids
        .map(|id| id.as_str().unwrap_or("-").to_owned())
        .collect();
    ids.sort();

    let finds_corruption =
        subcommand == "verify" && uploads.backups.iter().any(|backup| backup.is_corrupt);
    output.expect_exit(i32::from(!ids.is_empty() || finds_corruption));
    ids
}

/// Applies the rules of deploy/prometheus/alerts.yml to the metrics.
fn alerted_ids(uploads: &Uploads) -> Vec<String> {
    let metrics = uploads
        .dir
        .stdout("backups list backups --format prometheus");
    let mut firing = BTreeSet::new();
    for line in metrics.lines().filter(|line| line.contains("server=\"")) {
        let (series, value) = line.rsplit_once(' ').unwrap();
        let (name, labels) = series.split_once("server=\"").unwrap();
        let is_old = value.parse::<i64>().unwrap() < uploads.unix_time(-MAX_AGE_HOURS) + 1800;
        if is_old || name.contains("backup_missing") {
            firing.insert(labels.split_once('"').unwrap());
        }
    }
    firing.into_iter().map(|(id, _)| id.to_owned()).collect()
}

/// Returns the members of each cluster, according to `backups list`.
pub(super) fn ask_for_clusters(uploads: &Uploads) -> BTreeSet<Members> {
    let json = uploads.dir.run("backups list backups").json();
    let members = column(&json["clusters"], "members");
    members.into_iter().filter_map(parse_members).collect()
}

fn parse_members(servers: &Value) -> Option<Members> {
    let mut members = Members::new();
    for server in servers.as_array()? {
        let [id, address] = ["id", "address"].map(|key| server[key].as_str().unwrap().to_owned());
        members.insert(id, address);
    }
    Some(members)
}

/// Returns the value of `key` in each item of `rows`, which may be absent.
pub(super) fn column<'a>(rows: &'a Value, key: &str) -> Vec<&'a Value> {
    let rows = rows.as_array().into_iter().flatten();
    rows.map(|row| &row[key]).collect()
}
