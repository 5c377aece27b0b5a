//! The names and label keys of a release's metrics, and their changes between two releases.
//!
//! op-conductor exports a metric with labels only after the event that the metric records, such as
//! a leadership transfer. The absence of such a metric therefore fails the run only if the gate has
//! caused that event. Otherwise, the metric is listed as not compared. Metrics are not compared at
//! all if the user disables them, or if `--conductor-flag` binds them to a single address.

use std::collections::{BTreeMap, BTreeSet};

use super::change::{Change, ChangeStatus};
use super::name::ChangeKind;

/// The prefix of op-conductor's own metrics. The others belong to Go and to libraries.
const NAMESPACE: &str = "op_conductor_";

/// An event of one server, after which a labelled metric appears.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::gate) enum MetricEvent {
    /// The server has started, and has answered a request. Every scrape follows this event.
    Start,
    HealthCheck,
    SequencerStart,
    SequencerStop,
    /// The server has transferred leadership because it was unhealthy.
    LeadershipTransfer,
}

/// The event of each labelled metric, by the beginning of its name after the [`NAMESPACE`].
/// (op-conductor/metrics/metrics.go, op-service/metrics/rpc_metrics.go)
const EVENTS: [(&str, MetricEvent); 7] = [
    ("info", MetricEvent::Start),
    ("rpc_server_", MetricEvent::Start),
    ("healthchecks_count", MetricEvent::HealthCheck),
    ("sequencer_starts_count", MetricEvent::SequencerStart),
    ("state_changes_count", MetricEvent::SequencerStart),
    ("sequencer_stops_count", MetricEvent::SequencerStop),
    ("leader_transfers_count", MetricEvent::LeadershipTransfer),
];

/// The metrics that the servers of one release have exported.
#[derive(Debug, Default)]
pub(in crate::gate) struct Metrics {
    labels_by_name: BTreeMap<String, BTreeSet<String>>,
    /// The events that a server had had since its last start when it was scraped.
    events: BTreeSet<MetricEvent>,
}

impl Metrics {
    /// Adds the metrics in a scrape, which is in Prometheus's text format.
    pub(in crate::gate) fn add_scrape(&mut self, text: &str) {
        self.events.insert(MetricEvent::Start);
        let mut histogram = None;
        for line in text.lines() {
            if let ["#", "TYPE", name, kind] = *Vec::from_iter(line.split(' ')) {
                histogram = matches!(kind, "histogram" | "summary").then_some(name);
            }
            if !line.starts_with(NAMESPACE) {
                continue;
            }
            let (series, rest) = line.split_at(line.find(['{', ' ']).unwrap_or(line.len()));
            let mut labels = parse_label_keys(rest);
            let name = match histogram {
                // A histogram has several series, whose buckets belong to its type.
                Some(name) if series.starts_with(name) => {
                    labels.retain(|label| label != "le" && label != "quantile");
                    name
                }
                _ => series,
            };
            let known = self.labels_by_name.entry(name.to_owned()).or_default();
            known.extend(labels);
        }
    }

    /// Records that the server of the last scrape has had `event` since its last start.
    pub(in crate::gate) fn add_event(&mut self, event: MetricEvent) {
        self.events.insert(event);
    }

    /// Returns whether a scrape should wait, because `event` is not yet recorded and one of its
    /// metrics is missing.
    pub(in crate::gate) fn awaits(&self, event: MetricEvent) -> bool {
        !self.events.contains(&event)
            && EVENTS.iter().any(|(name, cause)| {
                *cause == event
                    && !self
                        .labels_by_name
                        .contains_key(&format!("{NAMESPACE}{name}"))
            })
    }

    /// Returns whether a metric with this name and these labels would have been in a scrape.
    fn would_show(&self, name: &str, labels: &BTreeSet<String>) -> bool {
        let name = name.strip_prefix(NAMESPACE).unwrap_or(name);
        labels.is_empty()
            || EVENTS
                .iter()
                .any(|(prefix, event)| name.starts_with(prefix) && self.events.contains(event))
    }

    /// Returns the differences from the `old` release, or nothing unless both were scraped.
    pub(super) fn changes_since(&self, old: &Metrics) -> Vec<Change> {
        let mut changes = Vec::new();
        if self.events.is_empty() || old.events.is_empty() {
            return changes;
        }
        for (name, old_labels) in &old.labels_by_name {
            let Some(labels) = self.labels_by_name.get(name) else {
                changes.push(self.describe_absence(name, old_labels));
                continue;
            };
            for label in old_labels.difference(labels) {
                let description = format!("the metric {name} no longer has the label {label}");
                changes.push(Change::new(
                    ChangeKind::Label,
                    &format!("{name}.{label}"),
                    description,
                ));
            }
            for label in labels.difference(old_labels) {
                changes.push(Change::added(ChangeKind::Label, &format!("{name}.{label}")));
            }
        }
        for (name, labels) in &self.labels_by_name {
            if !old.labels_by_name.contains_key(name) && old.would_show(name, labels) {
                changes.push(Change::added(ChangeKind::Metric, name));
            }
        }
        changes
    }

    /// Returns the change for a metric that only the old release has exported.
    fn describe_absence(&self, name: &str, labels: &BTreeSet<String>) -> Change {
        if self.would_show(name, labels) {
            let description = format!("the new release does not export the metric {name}");
            return Change::new(ChangeKind::Metric, name, description);
        }
        let description = format!(
            "the metric {name} was not compared, because gate may not have caused its event"
        );
        Change::new(ChangeKind::Metric, name, description).with_status(ChangeStatus::Unconfirmed)
    }
}

/// Returns the keys in the `{key="value",...}` that `text` starts with, if it does.
fn parse_label_keys(text: &str) -> Vec<String> {
    let mut keys = Vec::new();
    let mut rest = text.strip_prefix('{').unwrap_or_default();
    while let Some((key, value)) = rest.split_once("=\"") {
        keys.push(key.trim_start_matches(',').to_owned());
        rest = skip_label_value(value);
    }
    keys
}

/// Returns the text after the quotation mark that ends a label's value.
fn skip_label_value(text: &str) -> &str {
    let mut characters = text.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => _ = characters.next(),
            '"' => break,
            _ => {}
        }
    }
    characters.as_str()
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;
    use crate::gate::interface::change::summarize;

    const OLD: &str = r#"# TYPE go_threads gauge
go_threads 9
# TYPE op_conductor_healthchecks_count counter
op_conductor_healthchecks_count{error="a \"b\",c=\"d\\",success="false"} 2
# TYPE op_conductor_leader_transfers_count counter
op_conductor_leader_transfers_count{success="true"} 1
# TYPE op_conductor_loop_execution_time histogram
op_conductor_loop_execution_time_bucket{le="0.005"} 3
op_conductor_loop_execution_time_sum 1.5
# TYPE op_conductor_of_a_fork counter
op_conductor_of_a_fork{kind="rare"} 1
"#;

    const NEW: &str = r#"op_conductor_healthchecks_count{error="",ok="true"} 2
op_conductor_loop_seconds 1
op_conductor_sequencer_stops_count{success="true"} 1
"#;

    fn scrape(text: &str) -> Metrics {
        let mut metrics = Metrics::default();
        metrics.add_scrape(text);
        metrics
    }

    #[test]
    fn absent_labelled_metric_is_breaking_only_after_its_event() {
        let mut new = scrape(NEW);
        assert_snapshot!(summarize(&new.changes_since(&scrape(OLD))), @r"
        label:op_conductor_healthchecks_count.success Breaking
        label:op_conductor_healthchecks_count.ok Added
        metric:op_conductor_leader_transfers_count Unconfirmed
        metric:op_conductor_loop_execution_time Breaking
        metric:op_conductor_of_a_fork Unconfirmed
        metric:op_conductor_loop_seconds Added
        ");

        assert!(
            new.awaits(MetricEvent::LeadershipTransfer) && !new.awaits(MetricEvent::HealthCheck)
        );
        new.add_event(MetricEvent::LeadershipTransfer);
        assert!(!new.awaits(MetricEvent::LeadershipTransfer));
        let changes = summarize(&new.changes_since(&scrape(OLD)));
        assert!(
            changes.contains("leader_transfers_count Breaking"),
            "{changes}"
        );
    }

    #[test]
    fn values_and_metrics_of_libraries_are_not_compared() {
        let new = OLD
            .replace("go_threads", "go_tasks")
            .replace("0.005", "0.1")
            .replace("true", "false");
        assert_eq!(scrape(&new).changes_since(&scrape(OLD)), []);
    }

    #[test]
    fn release_that_was_not_scraped_has_no_changes() {
        assert_eq!(Metrics::default().changes_since(&scrape(OLD)), []);
        assert_eq!(scrape(OLD).changes_since(&Metrics::default()), []);
    }
}
