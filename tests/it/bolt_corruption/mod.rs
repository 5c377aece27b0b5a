//! Each kind of corruption in a bolt file causes exactly its own findings.

use std::collections::BTreeSet;
use std::fmt::Write;

use op_conductor_init::bolt::{PageError, PageId, Problem, ProblemKind, check};
use op_conductor_init::testing::describe_corruption;

use crate::common::bolt_corruption::{
    BoltFile, CORRUPTION_CASES, SAMPLE_PAGE_SIZE, corrupt_sample_store, find_problems, sample_store,
};

mod freelist;
mod meta_pages;
mod trees;

/// Returns the problems in a file with the corruption case `name`.
fn problems_of_case(name: &str) -> Vec<Problem> {
    let case = CORRUPTION_CASES
        .iter()
        .find(|case| case.0 == name)
        .unwrap_or_else(|| panic!("no case {name:?}"));
    find_problems(&corrupt_sample_store(case.2))
}

/// Returns the problem of a corruption case that must cause exactly one.
fn only_problem(name: &str) -> ProblemKind {
    let mut reported = problems_of_case(name);
    assert_eq!(
        reported.len(),
        1,
        "{name}: expected one finding: {reported:?}"
    );
    reported.remove(0).kind
}

/// Returns the page error of a corruption case that must cause nothing else.
fn page_error(name: &str) -> PageError {
    match only_problem(name) {
        ProblemKind::Page(error) => error,
        other => panic!("{name}: {other:?}"),
    }
}

/// Returns the format that the checker guesses for a file without a valid meta page.
fn guessed_format(bytes: &[u8]) -> Option<&'static str> {
    match check(bytes).unwrap().problems.remove(0).kind {
        ProblemKind::NoMeta { format, .. } => format,
        other => panic!("{other:?}"),
    }
}

#[test]
fn sample_store_is_valid_and_has_every_kind_of_page() {
    let result = check(sample_store().as_slice()).unwrap();
    let pages = result.pages;
    assert_eq!(result.problems, []);
    assert!(
        pages.branch >= 1 && pages.leaf >= 4 && pages.overflow >= 2 && pages.free >= 3,
        "{pages:?}"
    );
    let counted = pages.branch + pages.leaf + pages.overflow + pages.free + pages.freelist + 2;
    assert_eq!(counted, pages.total);
}

#[test]
fn each_case_causes_exactly_its_findings() {
    for (name, ids, damage) in CORRUPTION_CASES {
        let reported: BTreeSet<&str> = find_problems(&corrupt_sample_store(*damage))
            .iter()
            .map(|problem| problem.kind.id())
            .collect();
        assert_eq!(reported, ids.iter().copied().collect(), "{name}");
    }
}

#[test]
fn every_page_finding_has_a_case() {
    let known: BTreeSet<&str> = CORRUPTION_CASES
        .iter()
        .flat_map(|case| case.1)
        .copied()
        .collect();
    let all: BTreeSet<String> = (1..=24)
        .chain(26..=29)
        .map(|number| format!("BOLT-{number:03}"))
        .collect();
    assert_eq!(known, all.iter().map(String::as_str).collect());
}

/// The snapshot has the full text of each finding, including page, path and offset.
#[test]
fn findings_describe_the_problem_and_its_location() {
    let mut text = String::new();
    for (name, _, damage) in CORRUPTION_CASES {
        writeln!(text, "{name}").unwrap();
        let reported = find_problems(&corrupt_sample_store(*damage));
        for problem in reported.iter().take(4) {
            writeln!(
                text,
                "  {} {}",
                problem.kind.id(),
                describe_corruption(problem)
            )
            .unwrap();
        }
        if reported.len() > 4 {
            writeln!(text, "  and {} more", reported.len() - 4).unwrap();
        }
    }
    insta::assert_snapshot!(text);
}

#[test]
fn only_problems_that_the_next_commit_repairs_are_harmless() {
    for (name, ids, damage) in CORRUPTION_CASES {
        let harmless = find_problems(&corrupt_sample_store(*damage))
            .iter()
            .all(|problem| problem.kind.is_harmless());
        assert_eq!(
            harmless,
            matches!(*ids, ["BOLT-004"] | ["BOLT-005"] | ["BOLT-010"]),
            "{name}"
        );
    }
}

#[test]
fn problems_carry_the_offending_values() {
    let high_water = BoltFile(sample_store()).meta().high_water;

    assert_eq!(
        page_error("a leaf says that it is another page"),
        PageError::SelfId { found: PageId(77) }
    );
    assert_eq!(
        page_error("a leaf that is a branch too"),
        PageError::Kind { found: 3 }
    );
    assert_eq!(
        page_error("more elements than bytes"),
        PageError::Count {
            count: 400,
            run_len: 4096
        }
    );
    assert_eq!(
        page_error("a branch without children"),
        PageError::EmptyBranch
    );
    assert_eq!(
        page_error("a pointer to 2^64-1"),
        PageError::OutOfBounds { high_water }
    );
    assert_eq!(
        page_error("a leaf that reaches over all pages"),
        PageError::Overflow {
            overflow: u32::MAX,
            high_water
        },
        "no sum of ids overflows"
    );

    let reported = problems_of_case("a pointer back up");
    let cycle = reported
        .iter()
        .find(|problem| problem.kind == ProblemKind::Cycle)
        .unwrap();
    let file = BoltFile(sample_store());
    assert_eq!(
        cycle.path,
        [file.root_leaf(), file.logs_branch(), file.logs_branch()]
    );
    assert_eq!(
        (cycle.page, cycle.offset),
        (
            Some(file.logs_branch()),
            Some(file.logs_branch().0 * SAMPLE_PAGE_SIZE as u64)
        )
    );
}

#[test]
fn format_of_a_non_bolt_file_is_guessed() {
    assert_eq!(
        guessed_format(b"SQLite format 3\0 and so on"),
        Some("an SQLite header")
    );
    assert_eq!(guessed_format(&[0; 8192]), Some("zeros"));
    assert_eq!(guessed_format(b"hello"), None);
}
