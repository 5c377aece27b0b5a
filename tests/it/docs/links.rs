//! Every relative link in the Markdown files points to an existing file and heading.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::temp_dir;
/// Directories that contain build output or test data instead of documents.
const SKIPPED_DIRECTORIES: [&str; 6] = [
    ".git",
    "target",
    "dist",
    "corpus",
    "mutants.out",
    "mutants.out.old",
];

/// Returns the documents in `directory`. In a git checkout, those are the tracked ones.
pub(crate) fn markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = find_markdown_files(directory);
    if let Some(untracked) = untracked_files(directory) {
        files.retain(|path| !untracked.contains(path));
    }
    files
}

/// Returns the Markdown files in `directory` that git does not track, or `None` if git is missing
/// or the directory is not a part of this project's repository.
fn untracked_files(directory: &Path) -> Option<Vec<PathBuf>> {
    let is_checkout = Path::new(env!("CARGO_MANIFEST_DIR")).join(".git").exists();
    if !is_checkout {
        return None;
    }
    let output = Command::new("git")
        .args(["ls-files", "-z", "--others", "*.md"])
        .current_dir(directory)
        .output()
        .ok()?;
    let names = String::from_utf8(output.stdout).ok()?;
    Some(
        names
            .split_terminator('\0')
            .map(|name| directory.join(name))
            .collect(),
    )
}

fn find_markdown_files(directory: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(directory).unwrap() {
        let entry = entry.unwrap();
        let path = entry.path();
        if entry.file_type().unwrap().is_dir() {
            if !SKIPPED_DIRECTORIES
                .iter()
                .any(|name| entry.file_name() == *name)
            {
                files.extend(find_markdown_files(&path));
            }
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(path);
        }
    }
    files.sort();
    files
}

/// Returns the lines of a document that are outside of fenced code blocks.
fn prose_lines(document: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    let mut is_code = false;
    for line in document.lines() {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else if !is_code {
            lines.push(line);
        }
    }
    lines
}

fn anchor(heading: &str) -> String {
    let title = heading.trim_start_matches(['#', ' ']).to_lowercase();
    let kept = title
        .chars()
        .filter(|character| character.is_alphanumeric() || " -_".contains(*character));
    kept.collect::<String>().replace(' ', "-")
}

/// Returns the relative links of a document whose file or heading does not exist.
fn broken_links(path: &Path) -> Vec<String> {
    let prose = prose_lines(&fs::read_to_string(path).unwrap()).join("\n");
    let links = prose
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split(')').next());
    links
        .filter(|link| !link.contains(':') && !link_resolves(path, link))
        .map(str::to_owned)
        .collect()
}

/// Returns whether the file and the heading that `link` names exist, relative to the document
/// `source`.
pub(crate) fn link_resolves(source: &Path, link: &str) -> bool {
    let (file, fragment) = link.split_once('#').unwrap_or((link, ""));
    let target = if file.is_empty() {
        source.to_owned()
    } else {
        source.with_file_name(file)
    };
    if fragment.is_empty() {
        return target.exists();
    }
    let Ok(document) = fs::read_to_string(target) else {
        return false;
    };
    prose_lines(&document)
        .iter()
        .any(|line| line.starts_with('#') && anchor(line) == fragment)
}

#[test]
fn every_relative_link_resolves() {
    let documents = markdown_files(Path::new("."));
    assert!(
        documents.contains(&PathBuf::from("./docs/reference/cli.md")),
        "{documents:?}"
    );

    let mut failures = Vec::new();
    for path in documents {
        for link in broken_links(&path) {
            failures.push(format!("{}: {link}", path.display()));
        }
    }
    assert!(
        failures.is_empty(),
        "broken links:\n{}",
        failures.join("\n")
    );
}

#[test]
fn links_to_missing_files_and_headings_are_found() {
    let directory = temp_dir();
    let path = directory.path().join("a.md");
    let links = "[1](a.md#the-title) [2](b.md) [3](#comment) [4](https://example.org)";
    fs::write(
        &path,
        format!("# The title\n```sh\n# comment\n```\n{links}\n"),
    )
    .unwrap();
    assert_eq!(broken_links(&path), ["b.md", "#comment"]);
}
