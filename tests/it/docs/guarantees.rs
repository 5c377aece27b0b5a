//! Every guarantee in tests/guarantees.md names tests that exist and are run.

use std::fs;
/// A row of one of the document's tables.
struct Guarantee<'a> {
    statement: &'a str,
    /// References of the form `FILE::TEST`.
    tests: Vec<&'a str>,
}

/// Returns the rows of all tables of the document, without the header rows.
fn parse_guarantees(document: &str) -> Vec<Guarantee<'_>> {
    let mut guarantees = Vec::new();
    for row in document.lines().filter_map(|line| line.strip_prefix("| ")) {
        let Some((statement, tests)) = row.split_once('|') else {
            continue;
        };
        let statement = statement.trim();
        if statement != "Guarantee" {
            let tests = tests.split('`').skip(1).step_by(2).collect();
            guarantees.push(Guarantee { statement, tests });
        }
    }
    guarantees
}

/// Returns a message for each guarantee without a test, and for each invalid reference.
fn find_problems(document: &str) -> Vec<String> {
    let mut problems = Vec::new();
    for guarantee in parse_guarantees(document) {
        if guarantee.tests.is_empty() {
            problems.push(format!("{}: no test", guarantee.statement));
        }
        for reference in guarantee.tests {
            if let Err(reason) = check_reference(reference) {
                problems.push(format!("{reference}: {reason}"));
            }
        }
    }
    problems
}

/// Checks that a `FILE::TEST` reference names a test that is run.
fn check_reference(reference: &str) -> Result<(), &'static str> {
    let Some((file, name)) = reference.split_once("::") else {
        return Err("expected FILE::TEST");
    };
    let Ok(source) = fs::read_to_string(file) else {
        return Err("no such file");
    };
    if !has_enabled_test(&source, name) {
        return Err("no such test");
    }
    Ok(())
}

/// Returns whether Rust source code defines the test `name`, and the test is run.
fn has_enabled_test(source: &str, name: &str) -> bool {
    let signature = format!("fn {name}(");
    let mut attributes = Vec::new();
    for line in source.lines().map(str::trim) {
        if line.starts_with("#[") || line.starts_with("//") {
            attributes.push(line);
            continue;
        }
        if line.trim_start_matches("async ").starts_with(&signature) && is_enabled_test(&attributes)
        {
            return true;
        }
        attributes.clear();
    }
    false
}

/// Returns whether a function with these attributes is a test that is run. The tests in `proptest!`
/// have `#[test]` too.
fn is_enabled_test(attributes: &[&str]) -> bool {
    let is_test = attributes
        .iter()
        .any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"));
    let is_ignored = attributes.iter().any(|line| line.starts_with("#[ignore"));
    // `tests/run.sh --extended` runs the tests that are ignored for this reason.
    let is_extended = attributes
        .iter()
        .any(|line| line.starts_with("#[ignore = \"extended: "));
    is_test && (!is_ignored || is_extended)
}

#[test]
fn every_guarantee_has_tests() {
    let document = fs::read_to_string("tests/guarantees.md").unwrap();
    let count = parse_guarantees(&document).len();
    assert!(count > 100, "only {count} guarantees were found");
    assert_eq!(find_problems(&document), [""; 0]);
}

/// Returns the problems of a document whose only guarantee has `tests` in its second column.
fn problems_in_row(tests: &str) -> Vec<String> {
    find_problems(&format!(
        "| Guarantee | Tests |\n|---|---|\n| It works. | {tests} |\n"
    ))
}

#[test]
fn missing_and_invalid_references_are_detected() {
    let this_file = "tests/it/docs/guarantees.rs";
    assert_eq!(
        problems_in_row(&format!("`{this_file}::every_guarantee_has_tests`")),
        [""; 0]
    );
    assert_eq!(problems_in_row(""), ["It works.: no test"]);
    assert_eq!(
        problems_in_row("`every_guarantee_has_tests`"),
        ["every_guarantee_has_tests: expected FILE::TEST"]
    );
    assert_eq!(
        problems_in_row("`tests/it/nowhere.rs::rows`"),
        ["tests/it/nowhere.rs::rows: no such file"]
    );
    let both = format!("`{this_file}::every_guarantee_has_tests`, `{this_file}::find_problems`");
    assert_eq!(
        problems_in_row(&both),
        [format!("{this_file}::find_problems: no such test")],
        "a function is not a test"
    );
}
