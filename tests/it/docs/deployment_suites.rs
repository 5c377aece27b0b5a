//! Records the commands that the suites `compose`, `systemd` and `kubernetes` take from the manual.
//!
//! The merge check cannot run those suites, which find each code block by its heading and by its
//! position or content. If a snapshot changes, adapt and run the suite that it is named for.

use std::fs;

use insta::assert_snapshot;

/// The code blocks of a page that a suite runs.
enum Selection {
    All,
    /// The blocks below the headings with these titles.
    Sections(&'static [&'static str]),
    /// The blocks that call this program.
    Calls(&'static str),
}

/// Returns the selected `sh` blocks of each page, each below the name of the page and its headings.
fn list_blocks(pages: &[(&str, Selection)]) -> String {
    let mut listing = String::new();
    for (page, selection) in pages {
        let text = fs::read_to_string(format!("docs/{page}.md")).unwrap();
        let mut headings: Vec<&str> = Vec::new();
        // The parts alternate between prose and code.
        for pair in Vec::from_iter(text.split("```")).chunks_exact(2) {
            for line in pair[0].lines() {
                if let Some(title) = line.strip_prefix("## ") {
                    headings = vec![title];
                } else if let Some(title) = line.strip_prefix("### ") {
                    headings.truncate(1);
                    headings.push(title);
                }
            }
            let Some(commands) = pair[1].strip_prefix("sh\n") else {
                continue;
            };
            let is_selected = match selection {
                Selection::All => true,
                Selection::Sections(titles) => titles.iter().any(|title| headings.contains(title)),
                Selection::Calls(program) => commands.contains(program),
            };
            if is_selected {
                let location = headings.join(" > ");
                listing += &format!("## {page}: {location}\n{}\n", commands.trim_end());
            }
        }
    }
    listing
}

const PRINT_SETTINGS: Selection = Selection::Sections(&["Settings of a running op-conductor"]);
const BLOCKED_TRANSFER: Selection = Selection::Sections(&["End a blocked transfer"]);

#[test]
fn commands_of_the_compose_suite() {
    assert_snapshot!(list_blocks(&[
        ("guides/docker-compose", Selection::All),
        (
            "guides/failover-rehearsal",
            Selection::Sections(&["With Docker Compose"])
        ),
        ("guides/practice", Selection::All),
        ("guides/upgrade-testing", PRINT_SETTINGS),
        ("runbooks/chain-halted", BLOCKED_TRANSFER),
    ]));
}

#[test]
fn commands_of_the_systemd_suite() {
    assert_snapshot!(list_blocks(&[
        (
            "guides/operations",
            Selection::Sections(&["Restart or upgrade the servers"])
        ),
        ("guides/systemd", Selection::All),
        ("guides/upgrade-testing", PRINT_SETTINGS),
        (
            "reference/versions",
            Selection::Sections(&["Move the ports to the address in the cluster"])
        ),
        ("runbooks/chain-halted", BLOCKED_TRANSFER),
        (
            "runbooks/replace-server",
            Selection::Sections(&["Steps", "Check the result"])
        ),
    ]));
}

#[test]
fn commands_of_the_kubernetes_suite() {
    assert_snapshot!(list_blocks(&[
        (
            "guides/failover-rehearsal",
            Selection::Sections(&["On Kubernetes"])
        ),
        ("guides/kubernetes", Selection::All),
        ("guides/upgrade-testing", Selection::Calls("kubectl")),
        ("reference/deployments", Selection::Calls("kubectl")),
        ("runbooks/chain-halted", Selection::Calls("kubectl")),
        ("runbooks/kubernetes", Selection::All),
    ]));
}
