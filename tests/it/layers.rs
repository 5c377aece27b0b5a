//! The rooms of `src/` stand on each other in layers: what a file uses stands left of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// From the ground up; a room may use those left of it, and nothing right of it.
const LAYERS: [&str; 22] = [
    "report",
    "bolt",
    "raft",
    "payload",
    "cluster",
    "durable",
    "rpc",
    "head",
    "host",
    "state",
    "plan",
    "verify",
    "status",
    "generate",
    "backup",
    "restore",
    "recover",
    "salvage",
    "handover",
    "gate",
    "remediation",
    "cli",
];

/// A path of the crate that a file names: the file, and the segments behind `crate::`.
type Arrow = (PathBuf, Vec<String>);

/// Every `crate::` and `op_conductor_init::` path in `text`, one for each item of a list in braces, without the modules
/// of unit tests, which may use whatever they like.
fn paths_in(text: &str) -> Vec<Vec<String>> {
    let text = text
        .split("#[cfg(test)]\nmod tests {")
        .next()
        .unwrap_or_default();
    let code: String = text
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .flat_map(|line| [line, "\n"])
        .collect();
    let mut found = Vec::new();
    for root in ["crate::", "op_conductor_init::"] {
        let starts = code.match_indices(root).map(|(at, _)| at);
        // `op_conductor_init::` ends in no other root, and `$crate::` of a macro is one too.
        for start in starts {
            expand(&code[start + root.len()..], &mut Vec::new(), &mut found);
        }
    }
    found
}

/// Follows one path, into its braces too; returns what is behind it.
fn expand<'a>(
    mut text: &'a str,
    prefix: &mut Vec<String>,
    found: &mut Vec<Vec<String>>,
) -> &'a str {
    let depth = prefix.len();
    loop {
        text = text.trim_start();
        if let Some(list) = text.strip_prefix('{') {
            text = list;
            loop {
                text = expand(text, prefix, found).trim_start();
                let Some(rest) = text.strip_prefix(',') else {
                    break;
                };
                text = rest;
            }
            text = text.trim_start().strip_prefix('}').unwrap_or(text);
            break;
        }
        let end = text
            .find(|letter: char| !letter.is_alphanumeric() && letter != '_')
            .unwrap_or(text.len());
        let (name, rest) = text.split_at(end);
        if name.is_empty() {
            break;
        }
        prefix.push(name.to_owned());
        text = rest;
        match text.strip_prefix("::") {
            Some(rest) => text = rest,
            None => {
                found.push(prefix.clone());
                break;
            }
        }
    }
    prefix.truncate(depth);
    text
}

/// Why each path that `arrows` name is not allowed.
fn violations(arrows: &[Arrow]) -> Vec<String> {
    let mut found = BTreeSet::new();
    for (file, path) in arrows {
        let room = room_of(file);
        let (Some(from), Some(to)) = (layer(&room), layer(&path[0])) else {
            continue;
        };
        // Rooms take back names that they once had.
        if to > from && path[1..].first().is_none_or(|module| module != "released") {
            found.insert(format!(
                "{}: {room} uses {}, which stands above it",
                file.display(),
                path[0]
            ));
        }
    }
    found.into_iter().collect()
}

fn layer(room: &str) -> Option<usize> {
    LAYERS.iter().position(|name| *name == room)
}

/// `src/bolt/read.rs` and `src/bolt.rs` are of the room `bolt`.
fn room_of(file: &Path) -> String {
    let first = file.components().nth(1).expect("it is in src");
    Path::new(first.as_os_str())
        .file_stem()
        .expect("it has a name")
        .to_string_lossy()
        .into_owned()
}

/// Circles among the files and directories of one directory, each with all that is in it. What goes by way of that directory's own
/// `mod.rs` is no arrow.
fn circles(files: &BTreeMap<PathBuf, String>) -> Vec<String> {
    let module = |file: &Path| {
        if file.ends_with("mod.rs") {
            file.with_file_name("")
        } else {
            file.with_extension("")
        }
    };
    let modules: BTreeSet<PathBuf> = files.keys().map(|file| module(file)).collect();
    let mut uses: BTreeMap<PathBuf, BTreeSet<PathBuf>> = BTreeMap::new();
    for (file, text) in files
        .iter()
        .filter(|(file, _)| !module(file).iter().any(|name| name == "tests"))
    {
        let (own, text) = (
            module(file),
            text.split("#[cfg(test)]\nmod tests {")
                .next()
                .unwrap_or_default(),
        );
        let mut found = Vec::new();
        for (at, _) in text
            .match_indices("super::")
            .filter(|(at, _)| !text[..*at].ends_with("super::"))
        {
            expand(&text[at..], &mut Vec::new(), &mut found);
        }
        let relative = found.iter().map(|path| (own.clone(), path));
        for (mut to, path) in relative.chain(paths_in(text).iter().map(|path| ("src".into(), path)))
        {
            path.iter().for_each(|name| {
                if name == "super" {
                    _ = to.pop()
                } else {
                    to.push(name)
                }
            });
            // Where their ways part. Rooms have their layers.
            let common = own
                .iter()
                .zip(&to)
                .take_while(|(one, other)| one == other)
                .count();
            let [from, to] =
                [&own, &to].map(|path| PathBuf::from_iter(path.iter().take(common + 1)));
            if common > 1 && from.parent() == to.parent() && from != to && modules.contains(&to) {
                uses.entry(from).or_default().insert(to);
            }
        }
    }
    let mut circles = BTreeSet::new();
    for start in uses.keys() {
        let (mut seen, mut next) = (BTreeSet::new(), vec![start.to_path_buf()]);
        while let Some(file) = next.pop() {
            for used in uses.get(file.as_path()).into_iter().flatten() {
                if used == start {
                    let (first, second) = (file.as_path().min(start), file.as_path().max(start));
                    circles.insert(format!("{} <-> {}", first.display(), second.display()));
                } else if seen.insert(used.clone()) {
                    next.push(used.clone());
                }
            }
        }
    }
    circles.into_iter().collect()
}

fn sources(directory: &Path, found: &mut BTreeMap<PathBuf, String>) {
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            sources(&path, found);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            found.insert(path, text);
        }
    }
}

fn src() -> BTreeMap<PathBuf, String> {
    let mut found = BTreeMap::new();
    sources(Path::new("src"), &mut found);
    found
}

fn arrows(files: &BTreeMap<PathBuf, String>) -> Vec<Arrow> {
    let all = files.iter().flat_map(|(file, text)| {
        paths_in(text)
            .into_iter()
            .map(move |path| (file.clone(), path))
    });
    all.filter(|(file, _)| !file.ends_with("tests.rs"))
        .collect()
}

#[test]
fn no_room_uses_what_stands_above_it() {
    let files = src();
    let arrows = arrows(&files);
    assert!(arrows.len() > 100, "the paths are found: {}", arrows.len());
    assert_eq!(violations(&arrows), [""; 0]);
}

#[test]
fn every_room_has_its_layer() {
    let files = src();
    let rooms: BTreeSet<String> = files.keys().map(|file| room_of(file)).collect();
    let unknown: Vec<&String> = rooms.iter().filter(|room| layer(room).is_none()).collect();
    assert_eq!(unknown, ["lib", "main"]);
}

#[test]
fn files_of_one_room_use_each_other_in_one_direction() {
    assert_eq!(circles(&src()), [""; 0]);
}

#[test]
fn an_arrow_upwards_is_found_in_any_form() {
    let upwards = |text: &str| {
        violations(&arrows(
            &[(PathBuf::from("src/bolt/read.rs"), text.to_owned())].into(),
        ))
    };
    assert_eq!(
        upwards("use crate::raft::Term;"),
        ["src/bolt/read.rs: bolt uses raft, which stands above it"]
    );
    assert_eq!(
        upwards("use crate::{bolt::Page, state::{self, Node}};").len(),
        1
    );
    assert_eq!(upwards("fn f() { crate::verify::verify() }").len(), 1);
    assert_eq!(
        upwards(
            "use crate::bolt::Page;\n// crate::raft\n#[cfg(test)]\nmod tests {\nuse crate::raft;}"
        ),
        [""; 0]
    );
}

#[test]
fn a_circle_of_files_is_found() {
    let file =
        |name: &str, text: &str| (PathBuf::from(format!("src/room/{name}")), text.to_owned());
    let two = [
        file("a.rs", "use super::b::B;"),
        file("b.rs", "use super::c;"),
        file("c.rs", "use super::{A, a::X};"),
    ];
    assert_eq!(circles(&two.into()).len(), 3);
    let tree = [
        file("a.rs", "use super::b::B;"),
        file("b.rs", "use super::A;"),
        file("mod.rs", "mod a; mod b;"),
    ];
    assert_eq!(circles(&tree.into()), [""; 0]);
    let deep = [
        file("a/x.rs", "use crate::room::b::B;"),
        file("b/y.rs", "use super::super::a::A;"),
    ];
    let both = deep
        .into_iter()
        .chain([file("a/mod.rs", ""), file("b/mod.rs", "")]);
    assert_eq!(circles(&both.collect()), ["src/room/a <-> src/room/b"]);
}

#[test]
fn unsafe_code_is_forbidden() {
    assert!(
        fs::read_to_string("Cargo.toml")
            .unwrap()
            .contains("\nunsafe_code = \"forbid\"\n")
    );
    assert!(
        fs::read_to_string("src/lib.rs")
            .unwrap()
            .contains("\n#![forbid(unsafe_code)]\n")
    );
}

#[test]
fn jammdb_is_used_by_the_file_that_sorts_and_by_no_other() {
    let files = src();
    let users: Vec<&PathBuf> = files
        .iter()
        .filter(|(_, text)| text.contains("jammdb::"))
        .map(|(file, _)| file)
        .collect();
    assert_eq!(users, [Path::new("src/state/transfer/scratch.rs")]);
}
