//! Counts how often `verify` and Go agree for each mutation, and renders the counts as Markdown.

use std::collections::BTreeMap;
use std::fmt::Write;

use super::validators::GoFailure;

/// The number of cases for each combination of the two validators' results.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct CaseCounts {
    pub(super) both_fail: u64,
    both_pass: u64,
    only_verify_fails: u64,
    only_go_fails: u64,
}

impl CaseCounts {
    fn add(&mut self, other: CaseCounts) {
        self.both_fail += other.both_fail;
        self.both_pass += other.both_pass;
        self.only_verify_fails += other.only_verify_fails;
        self.only_go_fails += other.only_go_fails;
    }

    fn to_markdown_row(self, name: &str) -> String {
        format!(
            "| {name} | {} | {} | {} | {} |",
            self.both_fail, self.both_pass, self.only_verify_fails, self.only_go_fails
        )
    }
}

/// How often something occurred, and the label of the first case in which it did.
struct Occurrences {
    count: u64,
    example: String,
}

/// The results of many cases.
#[derive(Default)]
pub(super) struct ResultTable {
    by_mutation: BTreeMap<&'static str, CaseCounts>,
    /// The cases that only `verify` rejected, grouped by the ids of its errors.
    rejected_only_by_verify: BTreeMap<String, Occurrences>,
    /// A description of each case that only Go rejected.
    pub(super) missed_by_verify: Vec<String>,
}

impl ResultTable {
    /// Records the results of both validators for the case that `label` describes.
    pub(super) fn record(
        &mut self,
        mutation: &'static str,
        label: &str,
        verify_error_ids: &[&str],
        go_result: Result<(), GoFailure>,
    ) {
        let counts = self.by_mutation.entry(mutation).or_default();
        let verify_passes = verify_error_ids.is_empty();
        match go_result {
            Ok(()) if verify_passes => counts.both_pass += 1,
            Ok(()) => {
                counts.only_verify_fails += 1;
                self.add_verify_rejections(
                    verify_error_ids.join(" "),
                    Occurrences {
                        count: 1,
                        example: label.to_owned(),
                    },
                );
            }
            Err(failure) if verify_passes => {
                counts.only_go_fails += 1;
                self.missed_by_verify.push(format!("{label}: {failure}"));
            }
            Err(_) => counts.both_fail += 1,
        }
    }

    /// Counts cases that only `verify` rejected. An earlier example for the same ids is kept.
    fn add_verify_rejections(&mut self, error_ids: String, occurrences: Occurrences) {
        self.rejected_only_by_verify
            .entry(error_ids)
            .and_modify(|known| known.count += occurrences.count)
            .or_insert(occurrences);
    }

    /// Adds the results of another worker.
    pub(super) fn merge(&mut self, other: ResultTable) {
        for (mutation, counts) in other.by_mutation {
            self.by_mutation.entry(mutation).or_default().add(counts);
        }
        for (error_ids, occurrences) in other.rejected_only_by_verify {
            self.add_verify_rejections(error_ids, occurrences);
        }
        self.missed_by_verify.extend(other.missed_by_verify);
    }

    /// Returns the sum over all mutations.
    pub(super) fn total(&self) -> CaseCounts {
        let mut total = CaseCounts::default();
        for counts in self.by_mutation.values() {
            total.add(*counts);
        }
        total
    }

    /// Renders one table of the counts per mutation, and one of the errors that only `verify`
    /// reported.
    pub(super) fn to_markdown(&self) -> String {
        let mut text = String::from(
            "| change | both fail | both pass | only verify | only Go |\n|---|---|---|---|---|\n",
        );
        for (mutation, counts) in &self.by_mutation {
            writeln!(text, "{}", counts.to_markdown_row(mutation)).unwrap();
        }
        writeln!(text, "{}\n", self.total().to_markdown_row("all")).unwrap();

        writeln!(text, "| only verify | times | an example |\n|---|---|---|").unwrap();
        for (error_ids, Occurrences { count, example }) in &self.rejected_only_by_verify {
            writeln!(text, "| {error_ids} | {count} | {example} |").unwrap();
        }
        text
    }
}
