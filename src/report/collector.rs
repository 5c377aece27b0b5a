//! Collects the findings of one file in bounded memory.

use super::{Finding, FindingId, Severity};

/// The number of findings of one file that are always kept. See [`Findings`] for what is kept
/// beyond it.
const MAX_FINDINGS: usize = 200;

/// Collects findings in bounded memory, and merges those of one kind at adjacent indexes.
///
/// Beyond the limit, most findings are only counted. The first one of each id and severity is
/// always kept, so that no kind of problem is hidden. So is the last error of each id, because a
/// snapshot can make the earlier ones harmless.
#[derive(Debug, Default)]
pub struct Findings {
    list: Vec<Finding>,
    /// The ids and severities that occur in `list`.
    kinds: Vec<(&'static str, Severity)>,
    /// The last error of each id that did not fit into `list`.
    last_errors: Vec<Finding>,
    /// The number of findings that were not kept.
    omitted: u64,
    /// The highest severity among the findings that were not kept.
    worst_omitted: Option<Severity>,
}

impl Findings {
    /// Extends a recent finding with this `id` to `index`, if it ends directly before that index.
    /// Returns whether there was one.
    #[inline]
    pub fn try_extend_range(&mut self, id: &str, index: u64) -> bool {
        self.extend_matching(index, |finding| finding.id == id)
    }

    /// Extends a recent finding that `matches` and ends directly before `index`. Returns whether
    /// there was one.
    #[inline]
    fn extend_matching(&mut self, index: u64, matches: impl Fn(&Finding) -> bool) -> bool {
        // Several kinds of findings can alternate, so the last one alone is not enough.
        const RECENT_COUNT: usize = 8;
        let Some(previous) = index.checked_sub(1) else {
            return false;
        };
        let mut recent = self
            .list
            .iter_mut()
            .rev()
            .take(RECENT_COUNT)
            .chain(&mut self.last_errors);
        let Some(finding) =
            recent.find(|finding| finding.place.last_index == Some(previous) && matches(finding))
        else {
            return false;
        };
        finding.place.last_index = Some(index);
        finding.count += 1;
        true
    }

    /// Adds a finding, by merging it into an adjacent one, keeping it or counting it.
    pub fn add(&mut self, finding: Finding) {
        let kind = (finding.id, finding.severity);
        if let Some(index) = finding.place.first_index
            && self.extend_matching(index, |known| (known.id, known.severity) == kind)
        {
            return;
        }

        if !self.kinds.contains(&kind) {
            self.kinds.push(kind);
            self.list.push(finding);
        } else if self.list.len() < MAX_FINDINGS {
            self.list.push(finding);
        } else if finding.severity != Severity::Error {
            self.omit(&finding);
        } else if let Some(last) = self
            .last_errors
            .iter_mut()
            .find(|last| last.id == finding.id)
        {
            let earlier = std::mem::replace(last, finding);
            self.omit(&earlier);
        } else {
            self.last_errors.push(finding);
        }
    }

    /// Counts a finding that is not kept.
    fn omit(&mut self, finding: &Finding) {
        self.omitted += finding.count;
        self.worst_omitted = self.worst_omitted.max(Some(finding.severity));
    }

    /// Returns the findings that were kept, followed by one that counts the others.
    pub fn finish(mut self) -> Vec<Finding> {
        self.list.append(&mut self.last_errors);
        if let Some(severity) = self.worst_omitted {
            let message = format!("{} more findings in this file are not shown", self.omitted);
            self.list.push(Finding::with_severity(
                FindingId::FindingsOmitted,
                severity,
                message,
            ));
        }
        self.list
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_at(id: &'static str, index: u64) -> Finding {
        Finding::new(id, Severity::Error, "wrong").at_index(index)
    }

    #[test]
    fn adjacent_findings_of_one_kind_become_one_with_a_count() {
        let mut findings = Findings::default();
        for index in 5..9 {
            findings.add(error_at("RAFT-002", index));
            findings.add(error_at("RAFT-003", index));
        }
        findings.add(error_at("RAFT-002", 20));
        let list = findings.finish();
        let ranges: Vec<_> = list
            .iter()
            .map(|f| (f.id, f.place.first_index, f.place.last_index, f.count))
            .collect();
        assert_eq!(
            ranges,
            [
                ("RAFT-002", Some(5), Some(8), 4),
                ("RAFT-003", Some(5), Some(8), 4),
                ("RAFT-002", Some(20), Some(20), 1)
            ]
        );
    }

    #[test]
    fn too_many_findings_are_counted() {
        let mut findings = Findings::default();
        // Even indexes are not adjacent, so these findings are not merged.
        for i in 0..1000 {
            findings.add(error_at("RAFT-002", i * 2));
        }
        let list = findings.finish();

        // The list has the first 200, the last one, and a summary of the other 799.
        assert_eq!(list.len(), MAX_FINDINGS + 2);
        assert_eq!(
            list[MAX_FINDINGS].place.first_index,
            Some(1998),
            "the last error is kept"
        );
        let omitted = &list[MAX_FINDINGS + 1];
        assert!(
            omitted.is(FindingId::FindingsOmitted) && omitted.message.contains("799"),
            "{omitted:?}"
        );
    }

    #[test]
    fn error_is_not_merged_into_an_adjacent_note() {
        let mut findings = Findings::default();
        findings.add(Finding::note(FindingId::LogGap, "").at_index(1));
        findings.add(Finding::error(FindingId::LogGap, "").at_index(2));
        let severities: Vec<_> = findings
            .finish()
            .iter()
            .map(|finding| finding.severity)
            .collect();
        assert_eq!(severities, [Severity::Note, Severity::Error]);
    }
}
