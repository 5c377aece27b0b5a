//! Checks that every guarantee in docs/development/guarantees.md names tests that exist and are run.

use std::fs;

/// The rows of all tables: each promise, and its tests as `FILE::TEST`.
fn rows(page: &str) -> Vec<(&str, Vec<&str>)> {
    let rows = page
        .lines()
        .filter_map(|line| line.strip_prefix("| ")?.split_once('|'));
    rows.filter(|(promise, _)| promise.trim() != "Guarantee")
        .map(|(promise, tests)| {
            (
                promise.trim(),
                tests.split('`').skip(1).step_by(2).collect(),
            )
        })
        .collect()
}

/// What is wrong with a page: promises without a test, and links that lead to none.
fn faults(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    for (promise, tests) in rows(page) {
        if tests.is_empty() {
            found.push(format!("{promise}: no test"));
        }
        found.extend(tests.into_iter().filter_map(fault));
    }
    found
}

/// Why a link leads to no test.
fn fault(link: &str) -> Option<String> {
    let Some((file, name)) = link.split_once("::") else {
        return Some(format!("{link}: expected FILE::TEST"));
    };
    let Ok(text) = fs::read_to_string(file) else {
        return Some(format!("{link}: no such file"));
    };
    (!has_test(&text, name)).then(|| format!("{link}: no such test"))
}

/// Whether a file has this test, and runs it: `#[test]` is above it in `proptest!` too.
fn has_test(text: &str, name: &str) -> bool {
    let start = format!("fn {name}(");
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    lines.iter().enumerate().any(|(at, line)| {
        let is_about_it = |line: &&&str| line.starts_with("#[") || line.starts_with("//");
        let above: Vec<&str> = lines[..at]
            .iter()
            .rev()
            .take_while(is_about_it)
            .copied()
            .collect();
        let has = |attribute: &str| above.iter().any(|line| line.starts_with(attribute));
        // `tests/run.sh --extended` runs the tests that are ignored for this reason.
        let is_run = !has("#[ignore") || has("#[ignore = \"extended: ");
        let is_test = (has("#[test]") || has("#[tokio::test")) && is_run;
        is_test && line.trim_start_matches("async ").starts_with(&start)
    })
}

#[test]
fn each_promise_has_its_tests() {
    let page = fs::read_to_string("docs/development/guarantees.md").unwrap();
    assert!(
        rows(&page).len() > 100,
        "the tables are found: {}",
        rows(&page).len()
    );
    assert_eq!(faults(&page), [""; 0]);
}

#[test]
fn a_promise_without_a_test_is_found() {
    let faults_of = |tests: &str| {
        faults(&format!(
            "| Guarantee | Tests |\n|---|---|\n| It works. | {tests} |\n"
        ))
    };
    let here = "tests/it/promises.rs";
    assert_eq!(
        faults_of(&format!("`{here}::each_promise_has_its_tests`")),
        [""; 0]
    );
    assert_eq!(faults_of(""), ["It works.: no test"]);
    assert_eq!(
        faults_of("`each_promise_has_its_tests`"),
        ["each_promise_has_its_tests: expected FILE::TEST"]
    );
    assert_eq!(
        faults_of("`tests/it/nowhere.rs::rows`"),
        ["tests/it/nowhere.rs::rows: no such file"]
    );
    let both = format!("`{here}::each_promise_has_its_tests`, `{here}::rows`");
    assert_eq!(
        faults_of(&both),
        [format!("{here}::rows: no such test")],
        "a function is not a test"
    );
}
