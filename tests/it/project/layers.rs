//! Checks the dependency structure of `src/`: top-level modules form layers, and sibling modules
//! do not import each other in a cycle.
//!
//! The checks read the paths that start with `crate::` or `super::`, and resolve no names. They
//! therefore do not see a sibling's item that is imported through the parent's re-export, as in
//! `use super::Root`, or a method that is called without naming its type. Some siblings do depend
//! on each other in these ways.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The top-level modules, from the lowest layer to the highest. Each may use only those before it.
const LAYERS: [&str; 28] = [
    "text",
    "report",
    "bolt",
    "raft",
    "payload",
    "cluster",
    "durable",
    "rpc",
    "head",
    "host",
    "clients",
    "state",
    "lost_blocks",
    "plan",
    "verify",
    "generate",
    "backup",
    "salvage",
    "status",
    "other_leader",
    "restore",
    "recover",
    "handover",
    "replay",
    "member",
    "gate",
    "cli",
    "testing",
];

/// Rust source text by file path, relative to the repository.
type Sources = BTreeMap<PathBuf, String>;

/// For each module, the sibling modules that it uses. A module is identified by its path without
/// extension.
type DependencyGraph = BTreeMap<PathBuf, BTreeSet<PathBuf>>;

#[test]
fn no_module_uses_a_higher_layer() {
    let sources = read_sources();
    let path_count: usize = sources
        .values()
        .map(|text| paths_after(text, "crate::").len())
        .sum();
    assert!(path_count > 100, "the parser found only {path_count} paths");
    assert_eq!(layer_violations(&sources), [""; 0]);
}

#[test]
fn every_top_level_module_has_a_layer() {
    let modules: BTreeSet<String> = read_sources()
        .keys()
        .map(|file| top_level_module(file))
        .collect();
    let without_layer: Vec<&String> = modules
        .iter()
        .filter(|module| layer_of(module).is_none())
        .collect();
    assert_eq!(without_layer, ["lib", "main"]);
}

#[test]
fn sibling_modules_do_not_name_each_other_in_a_cycle() {
    assert_eq!(cyclic_dependencies(&read_sources()), [""; 0]);
}

#[test]
fn layer_check_finds_a_violation_in_every_path_syntax() {
    for (text, expected_count) in [
        ("use crate::raft::Term;", 1),
        ("use crate::{bolt::Page, state::{self, Node}};", 1),
        ("fn f() { crate::verify::verify() }", 1),
        (
            "use crate::bolt::Page;\n// crate::raft\n#[cfg(test)]\nmod tests {\nuse crate::raft;}",
            0,
        ),
    ] {
        let violations = layer_violations(&sources_from(&[("src/bolt/read.rs", text)]));
        assert_eq!(violations.len(), expected_count, "{text}: {violations:?}");
    }
}

#[test]
fn cycle_check_finds_cycles_between_files_and_between_directories() {
    let three_files = sources_from(&[
        ("src/m/a.rs", "use super::b::B;"),
        ("src/m/b.rs", "use super::c;"),
        ("src/m/c.rs", "use super::{A, a::X};"),
    ]);
    assert_eq!(cyclic_dependencies(&three_files).len(), 3);

    let two_directories = sources_from(&[
        ("src/m/a/mod.rs", ""),
        ("src/m/a/x.rs", "use crate::m::b::B;"),
        ("src/m/b/mod.rs", ""),
        ("src/m/b/y.rs", "use super::super::a::A;"),
    ]);
    assert_eq!(
        cyclic_dependencies(&two_directories),
        ["src/m/a -> src/m/b", "src/m/b -> src/m/a"]
    );
}

#[test]
fn cycle_check_ignores_items_of_the_parent_module() {
    let sources = sources_from(&[
        ("src/m/a.rs", "use super::b::B;"),
        ("src/m/b.rs", "use super::A;"),
        ("src/m/mod.rs", "mod a; mod b;"),
    ]);
    assert_eq!(cyclic_dependencies(&sources), [""; 0]);
}

#[test]
fn unsafe_code_is_forbidden() {
    let manifest = fs::read_to_string("Cargo.toml").unwrap();
    assert!(manifest.contains("\nunsafe_code = \"forbid\"\n"));
    let crate_root = fs::read_to_string("src/lib.rs").unwrap();
    assert!(crate_root.contains("\n#![forbid(unsafe_code)]\n"));
}

#[test]
fn only_the_external_sorter_uses_jammdb() {
    assert_eq!(
        files_containing("jammdb::"),
        [Path::new("src/state/export_import/scratch.rs")]
    );
}

#[test]
fn only_the_rpc_module_uses_the_http_client() {
    let files = files_containing("ureq::");
    assert!(!files.is_empty());
    for file in files {
        // A public error type of `gate` wraps `ureq::Error`, but `gate` sends no request itself.
        let is_allowed = file.starts_with("src/rpc") || file == Path::new("src/gate/error.rs");
        assert!(is_allowed, "{}", file.display());
    }
}

/// Returns the source files in which `needle` occurs.
fn files_containing(needle: &str) -> Vec<PathBuf> {
    let mut sources = read_sources();
    sources.retain(|_, text| text.contains(needle));
    sources.into_keys().collect()
}

/// Reads all Rust files in `src/` except those of unit tests, which may use any module.
pub(crate) fn read_sources() -> Sources {
    let mut sources = Sources::new();
    let mut pending = vec![PathBuf::from("src")];
    while let Some(path) = pending.pop() {
        if path
            .file_stem()
            .is_some_and(|stem| stem.to_string_lossy().ends_with("tests"))
        {
            continue;
        }
        if path.is_dir() {
            pending.extend(
                fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let text = fs::read_to_string(&path).unwrap();
            sources.insert(path, text);
        }
    }
    sources
}

fn sources_from(files: &[(&str, &str)]) -> Sources {
    files
        .iter()
        .map(|&(path, text)| (path.into(), text.to_owned()))
        .collect()
}

/// Returns the top-level module of a file, such as `bolt` for `src/bolt/read.rs` or `src/bolt.rs`.
fn top_level_module(file: &Path) -> String {
    let name = Path::new(file.iter().nth(1).unwrap());
    name.file_stem().unwrap().to_string_lossy().into_owned()
}

fn layer_of(module: &str) -> Option<usize> {
    LAYERS.iter().position(|name| *name == module)
}

/// Describes each use of a top-level module that is in a higher layer than its user.
fn layer_violations(sources: &Sources) -> Vec<String> {
    let mut violations = BTreeSet::new();
    for (file, text) in sources {
        let Some(own_layer) = layer_of(&top_level_module(file)) else {
            continue;
        };
        for path in [
            paths_after(text, "crate::"),
            paths_after(text, "op_conductor_init::"),
        ]
        .concat()
        {
            if layer_of(&path[0]).is_some_and(|layer| layer > own_layer) {
                violations.insert(format!(
                    "{} uses the higher layer {}",
                    file.display(),
                    path[0]
                ));
            }
        }
    }
    violations.into_iter().collect()
}

/// Describes each dependency between sibling modules that is part of a cycle.
fn cyclic_dependencies(sources: &Sources) -> Vec<String> {
    let graph = sibling_dependencies(sources);
    let mut descriptions = Vec::new();
    for (module, dependencies) in &graph {
        for dependency in dependencies {
            if is_reachable(&graph, dependency, module) {
                descriptions.push(format!("{} -> {}", module.display(), dependency.display()));
            }
        }
    }
    descriptions
}

/// Returns whether `start` depends on `target`, directly or indirectly.
fn is_reachable(graph: &DependencyGraph, start: &Path, target: &Path) -> bool {
    let mut visited = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        if visited.insert(module)
            && let Some(dependencies) = graph.get(module)
        {
            pending.extend(dependencies.iter().map(PathBuf::as_path));
        }
    }
    visited.contains(target)
}

/// Builds the dependency graph between sibling modules. A module includes all files below it.
fn sibling_dependencies(sources: &Sources) -> DependencyGraph {
    let modules: BTreeSet<PathBuf> = sources.keys().map(|file| module_of(file)).collect();
    let mut graph = DependencyGraph::new();
    for (file, text) in sources {
        let module = module_of(file);
        for used in used_paths(&module, text) {
            // An item that the parent defines or re-exports is not a sibling module.
            if let Some((own_branch, used_branch)) = diverging_ancestors(&module, &used)
                && modules.contains(&used_branch)
            {
                graph.entry(own_branch).or_default().insert(used_branch);
            }
        }
    }
    graph
}

/// Returns the module that a file defines: `src/a/b` for both `src/a/b.rs` and `src/a/b/mod.rs`.
fn module_of(file: &Path) -> PathBuf {
    if file.ends_with("mod.rs") {
        file.parent().unwrap().to_owned()
    } else {
        file.with_extension("")
    }
}

/// Resolves the `crate::` and `super::` paths in the text of `module`, as in
/// `src/bolt/page/PageId`.
fn used_paths(module: &Path, text: &str) -> Vec<PathBuf> {
    let mut resolved = Vec::new();
    for (prefix, base) in [
        ("crate::", Path::new("src")),
        ("super::", module.parent().unwrap()),
    ] {
        for segments in paths_after(text, prefix) {
            let mut path = base.to_owned();
            for segment in segments {
                if segment == "super" {
                    path.pop();
                } else {
                    path.push(segment);
                }
            }
            resolved.push(path);
        }
    }
    resolved
}

/// Returns the two sibling modules at which the paths `a` and `b` diverge.
///
/// Returns `None` if one path contains the other, or if they diverge at the top level, where the
/// layers apply.
fn diverging_ancestors(a: &Path, b: &Path) -> Option<(PathBuf, PathBuf)> {
    let common_len = a
        .iter()
        .zip(b)
        .position(|(from_a, from_b)| from_a != from_b)?;
    if common_len <= 1 {
        return None;
    }
    Some((
        a.iter().take(common_len + 1).collect(),
        b.iter().take(common_len + 1).collect(),
    ))
}

/// Returns the segments of each path in `text` that starts with `prefix`, such as `crate::`.
///
/// A `use` list yields one path per item. Comments and the inline test module are ignored.
fn paths_after(text: &str, prefix: &str) -> Vec<Vec<String>> {
    let before_tests = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let code_lines: Vec<&str> = before_tests
        .lines()
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let code = code_lines.join("\n");

    let mut paths = Vec::new();
    for (start, _) in code.match_indices(prefix) {
        // In `super::super::`, only the first occurrence starts a path.
        if !code[..start].ends_with(prefix) {
            parse_use_tree(&code[start + prefix.len()..], &[], &mut paths);
        }
    }
    paths
}

/// Parses the path or braced list at the start of `text`, and returns the text after it.
///
/// Each complete path is added to `paths`, preceded by the segments in `parent`.
fn parse_use_tree<'a>(text: &'a str, parent: &[String], paths: &mut Vec<Vec<String>>) -> &'a str {
    let text = text.trim_start();
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = parse_use_tree(rest, parent, paths);
            // Skip a renaming such as `as Alias`.
            rest = rest.trim_start_matches(|c| c != ',' && c != '}');
            match rest.strip_prefix(',') {
                Some(next_item) => rest = next_item,
                None => return rest.strip_prefix('}').unwrap_or(rest),
            }
        }
    }

    let name_len = text
        .find(|c: char| !c.is_alphanumeric() && c != '_')
        .unwrap_or(text.len());
    let (name, rest) = text.split_at(name_len);
    if name.is_empty() {
        return rest;
    }
    let path = [parent, &[name.to_owned()]].concat();
    match rest.strip_prefix("::") {
        Some(rest) => parse_use_tree(rest, &path, paths),
        None => {
            paths.push(path);
            rest
        }
    }
}
