//! Each suite that the merge check leaves out is documented, and runs regularly.

const PRE_RELEASE_SCRIPT: &str = include_str!("../../pre-release.sh");

fn suites() -> Vec<&'static str> {
    let list = PRE_RELEASE_SCRIPT
        .lines()
        .find_map(|line| line.strip_prefix("SUITES=(")?.strip_suffix(')'));
    list.unwrap().split(' ').collect()
}

#[test]
fn nightly_workflow_runs_each_suite_that_needs_no_outside_program() {
    let nightly_suites: Vec<&str> = include_str!("../../../.github/workflows/nightly.yml")
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- pre-release "))
        .collect();
    let mut expected = suites();
    expected.retain(|suite| *suite != "profiles");
    assert_eq!(nightly_suites, expected);
}

#[test]
fn readme_names_each_suite() {
    let readme = include_str!("../../README.md");
    for suite in suites() {
        assert!(readme.contains(&format!("`{suite}`")), "{suite}");
    }
}
