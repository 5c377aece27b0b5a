//! Explanations of the ids in the output of `member`, `replay`, `status` and `verify`, other than
//! error codes and problems. They are read from the reference and from the JSON schemas.

use std::sync::LazyLock;

use serde_json::Value;

use super::manual;
use super::symptoms::Symptom;

/// A table of the reference whose first column has ids.
struct IdTable {
    page: &'static str,
    anchor: &'static str,
    /// A noun phrase that describes any of the ids.
    kind: &'static str,
    /// The position of the explanation among the other columns.
    column: usize,
}

#[rustfmt::skip]
const TABLES: [IdTable; 5] = [
    IdTable { page: "member", anchor: "reasons", kind: "a reason of `member`", column: 0 },
    IdTable { page: "replay", anchor: "reasons", kind: "a reason of `replay`", column: 0 },
    IdTable { page: "watcher-checks", anchor: "states", kind: "a state of the watcher", column: 0 },
    IdTable { page: "watcher-checks", anchor: "reasons", kind: "a reason why the watcher does not protect a server", column: 1 },
    IdTable { page: "watcher-checks", anchor: "assumptions", kind: "an assumption of the watcher", column: 0 },
];

/// A JSON schema that describes ids as constants.
struct Schema {
    commands: &'static str,
    page: &'static str,
    root: Value,
}

#[rustfmt::skip]
static SCHEMAS: LazyLock<[Schema; 4]> = LazyLock::new(|| {
    [
        Schema::parse("`status` and `verify`", "status", include_str!("../../docs/schema/verify.json")),
        Schema::parse("`member`", "member", include_str!("../../docs/schema/member.json")),
        Schema::parse("`replay`", "replay", include_str!("../../docs/schema/replay.json")),
        Schema::parse("the watcher", "replay", include_str!("../../docs/schema/replay-watch.json")),
    ]
});

static REASONS: LazyLock<Vec<Symptom>> =
    LazyLock::new(|| TABLES.iter().flat_map(IdTable::entries).collect());
static JSON_VALUES: LazyLock<Vec<Symptom>> =
    LazyLock::new(|| SCHEMAS.iter().flat_map(Schema::entries).collect());

/// Returns an entry for each command that has `id` as a reason, or as a state of the watcher.
pub(crate) fn find_reasons(id: &str) -> Vec<&'static Symptom> {
    with_title(&REASONS, id)
}

/// Returns an entry for each use of `id` as a step, a condition, a check, a result or an event.
pub(crate) fn find_json_values(id: &str) -> Vec<&'static Symptom> {
    with_title(&JSON_VALUES, id)
}

fn with_title(entries: &'static [Symptom], title: &str) -> Vec<&'static Symptom> {
    entries
        .iter()
        .filter(|entry| entry.title().eq_ignore_ascii_case(title))
        .collect()
}

impl IdTable {
    fn entries(&self) -> Vec<Symptom> {
        let IdTable {
            page,
            anchor,
            kind,
            column,
        } = *self;
        let section = manual::find(&format!("reference/{page}#{anchor}"));
        let rows = section.map_or("", |section| section.markdown).lines();
        let mut entries = Vec::new();
        for row in rows.filter(|row| row.starts_with("| `")) {
            let mut cells = row.trim_end_matches(" |").split(" | ");
            let (Some(ids), Some(text)) = (cells.next(), cells.nth(column)) else {
                continue;
            };
            // The links of a symptom are relative to docs/runbooks/.
            let text = text
                .replace("](#", &format!("]({page}.md#"))
                .replace("](", "](../reference/");
            for id in ids.split('`').skip(1).step_by(2) {
                entries.push(new_entry(id, kind, &text, page));
            }
        }
        entries
    }
}

impl Schema {
    fn parse(commands: &'static str, page: &'static str, json: &str) -> Schema {
        let root = serde_json::from_str(json).unwrap_or_default();
        Schema {
            commands,
            page,
            root,
        }
    }

    fn entries(&'static self) -> Vec<Symptom> {
        let kind = format!("an id in the JSON output of {}", self.commands);
        let mut entries = Vec::new();
        let mut pending = vec![&self.root];
        while let Some(node) = pending.pop() {
            if let (Some(id), Some(text)) = (node["const"].as_str(), node["description"].as_str()) {
                entries.push(new_entry(id, &kind, text, self.page));
            }
            match node {
                Value::Object(children) => pending.extend(children.values()),
                Value::Array(children) => pending.extend(children),
                _ => {}
            }
        }
        entries
    }
}

/// Returns an entry without a check, which points to a `page` of the reference.
fn new_entry(id: &'static str, kind: &str, text: &str, page: &str) -> Symptom {
    Symptom {
        phrases: vec![id],
        meaning: format!("`{id}` is {kind}"),
        look: String::new(),
        cure: format!("{text}\n- See the [reference](../reference/{page}.md)."),
    }
}
