//! Every section that an output, an alert rule or the README names can be read on the host.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::common::command::run;

/// The starts of the names of the manual's documents. docs/development is not a part of the manual.
const MANUAL_PATHS: [&str; 4] = ["guides/", "runbooks/", "reference/", "architecture.md"];

fn explain(query: &str) -> String {
    run(&["explain", query]).expect_exit(0).stdout
}

fn files_in(dir: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            files.extend(files_in(&path));
        } else {
            files.push(path);
        }
    }
    files
}

/// Returns the code of each source file that can print, without comments, tests and included files.
fn printing_code() -> Vec<(PathBuf, String)> {
    let mut sources = Vec::new();
    for path in files_in(Path::new("src")) {
        let name = path.to_str().unwrap();
        // manual.rs resolves the paths of links.
        let is_exempt = ["/tests", "src/report/manual.rs"]
            .iter()
            .any(|part| name.contains(part));
        if is_exempt || path.extension().is_none_or(|extension| extension != "rs") {
            continue;
        }
        let text = fs::read_to_string(&path).unwrap();
        let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        // A doc comment above an attribute can be the help of a command or a flag.
        let mut is_help = false;
        let mut lines = Vec::new();
        for line in code.lines().map(str::trim).rev() {
            if !line.starts_with("//") {
                is_help = name.starts_with("src/cli/") && line.starts_with("#[");
            } else if !is_help {
                continue;
            }
            if !line.contains("include_str!") {
                lines.push(line);
            }
        }
        lines.reverse();
        sources.push((path, lines.join("\n").replace("\\\n", "")));
    }
    sources
}

#[test]
fn no_output_names_a_file_of_the_manual() {
    for (path, code) in printing_code() {
        let line = code
            .lines()
            .find(|line| line.contains("docs/") && line.contains(".md"));
        assert_eq!(line, None, "{}: print an `explain` command", path.display());
    }
}

/// Returns the references such as `guides/operations#add-a-server` in `text`, with or without the
/// `.md` of a path.
fn references_in(text: &str) -> BTreeSet<&str> {
    let is_part_of_reference = |c: char| c.is_ascii_alphanumeric() || "/#-_.".contains(c);
    text.split(|c| !is_part_of_reference(c))
        .map(|word| word.trim_start_matches("../").trim_start_matches("docs/"))
        .map(|word| word.trim_end_matches('.'))
        .filter(|word| MANUAL_PATHS.iter().any(|path| word.starts_with(path)))
        // The program completes these. tests/it/cli/help.rs opens the sections that the help names.
        .filter(|word| !word.ends_with(['/', '#']))
        .collect()
}

/// Asserts that `explain` prints the section that `reference` names, and not the result of a search.
fn assert_section_is_printed(reference: &str) {
    let json = run(&["explain", reference, "--json"]).expect_exit(0).json();
    let name = reference.split(['.', '#']).next().unwrap();
    assert_eq!(json["document"]["name"], name, "{reference}");
}

#[test]
fn every_section_that_an_output_an_alert_rule_or_the_readme_names_is_printed() {
    let code: Vec<String> = printing_code().into_iter().map(|(_, code)| code).collect();
    let alert_rules = fs::read_to_string("deploy/prometheus/alerts.yml").unwrap();
    let readme = fs::read_to_string("README.md").unwrap();
    for text in [code.join("\n"), alert_rules, readme] {
        let references = references_in(&text);
        assert!(references.len() >= 5, "{references:?}");
        for reference in references {
            assert_section_is_printed(reference);
        }
    }
}

#[test]
fn every_procedure_that_an_output_names_by_its_title_is_printed() {
    let mut titles = BTreeSet::new();
    for (_, code) in printing_code() {
        for rest in code.split("`explain \\\"").skip(1) {
            titles.insert(rest.split_once("\\\"").unwrap().0.to_owned());
        }
    }
    assert!(titles.len() >= 5, "{titles:?}");
    for title in titles {
        assert_eq!(explain(&title).lines().next(), Some(title.as_str()));
    }
}

#[test]
fn every_document_is_listed_and_printed_with_its_commands_and_without_dead_links() {
    let index = explain("manual");
    for dir in ["docs/guides", "docs/runbooks", "docs/reference"] {
        for path in files_in(Path::new(dir)) {
            let path = path.to_str().unwrap();
            let name = path.trim_start_matches("docs/").trim_end_matches(".md");
            assert!(index.contains(&format!("\n{name} ")), "{name}");

            let text = explain(path);
            let markdown = fs::read_to_string(path).unwrap();
            for block in markdown.split("```sh\n").skip(1) {
                for command in block.split("```").next().unwrap().lines() {
                    assert!(text.contains(command.trim()), "{name}: {command}");
                }
            }
            // A link into the manual whose section is missing would be shown as a path.
            for dead_link in ["](", "(docs/guides/", "(docs/runbooks/", "(docs/reference/"] {
                let line = text.lines().find(|line| line.contains(dead_link));
                assert_eq!(line, None, "{name}");
            }
        }
    }
}

#[test]
fn section_is_printed_without_the_rest_of_its_document() {
    for query in ["guides/operations#change-addresses", "change address"] {
        let text = explain(query);
        assert!(text.starts_with("Change addresses\n"), "{text}");
        assert!(!text.contains("\nAdd a server\n"), "{text}");
    }
}

/// Operators keep their copy of the alert rules when they upgrade the program.
#[test]
fn sections_that_released_alert_rules_name_are_found() {
    for section in [
        "docs/guides/backup-restore.md#create-a-backup",
        "docs/guides/backup-restore.md#verify-a-backup",
        "docs/guides/monitoring.md#alert-with-prometheus",
        "docs/reference/status.md#alerts",
        "docs/reference/status.md#replaced-blocks",
        "docs/reference/watcher-checks.md#reasons",
    ] {
        let json = run(&["explain", section, "--format", "json"]).json();
        assert!(json["document"].is_object(), "{section}: {json}");
    }
}

#[test]
fn program_and_index_page_put_each_document_in_the_same_part() {
    let page = fs::read_to_string("docs/README.md").unwrap();
    let index = explain("manual");
    let parts: Vec<&str> = index
        .split("\n\n")
        .filter_map(|part| part.strip_prefix("Part "))
        .collect();
    assert_eq!(parts.len(), 4, "{index}");

    for (part, section) in parts.iter().zip(page.split("\n## ").skip(1)) {
        let (title, rows) = part.split_once('\n').unwrap();
        assert_eq!(section.lines().next(), Some(title));
        for row in rows.lines() {
            let name = row.split(' ').next().unwrap();
            assert!(section.contains(&format!("({name}.md)")), "{title}: {name}");
        }
    }
}

#[test]
fn every_state_is_explained() {
    for state in ["HEALTHY", "DEGRADED", "STANDBY", "UNKNOWN"] {
        assert!(
            explain(&state.to_lowercase()).starts_with(&format!("{state}\n")),
            "{state}"
        );
    }
    assert!(explain("HALTED").starts_with("chain halted\n"));
    assert!(explain("SPLIT BRAIN").starts_with("split brain\n"));
}

#[test]
fn every_alert_is_explained_with_its_runbook() {
    let rules = fs::read_to_string("deploy/prometheus/alerts.yml").unwrap();
    let alerts: Vec<&str> = rules.split("- alert: ").skip(1).collect();
    assert!(!alerts.is_empty());
    for alert in alerts {
        let name = alert.lines().next().unwrap();
        let runbook = alert
            .lines()
            .find_map(|line| line.trim().strip_prefix("runbook: "))
            .unwrap();
        let document = runbook
            .trim_start_matches("docs/")
            .split('.')
            .next()
            .unwrap();
        let text = explain(name);
        assert!(
            text.starts_with(name) && text.contains(&format!("`explain {document}")),
            "{text}"
        );
        assert!(!explain(runbook).is_empty());
    }
}
