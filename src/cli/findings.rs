//! Findings about several servers, for people.

use super::text::listed;
use super::verify::finding_text;
use crate::report::Finding;

/// Findings, of which those that differ in their servers alone are one.
pub(super) fn findings_text<'a>(findings: impl IntoIterator<Item = &'a Finding>) -> String {
    let mut all: Vec<(Finding, Vec<String>)> = Vec::new();
    for mut finding in findings.into_iter().cloned() {
        let node = finding.place.node.take();
        match all.iter_mut().find(|(known, _)| *known == finding) {
            Some((_, nodes)) => nodes.extend(node),
            None => all.push((finding, Vec::from_iter(node))),
        }
    }
    let text = |(finding, nodes): (Finding, Vec<String>)| {
        finding_text(&if nodes.is_empty() { finding } else { finding.in_node(&listed(&nodes)) })
    };
    all.into_iter().map(text).collect()
}
