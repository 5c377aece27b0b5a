//! Writes gauges in the Prometheus text format, which node_exporter's textfile collector reads.
//!
//! The samples have no timestamps, because that collector rejects a file that contains any.

use std::collections::BTreeMap;
use std::fmt::{self, Display};

use super::output::escape_legacy_commands;
use crate::text::one_line;

/// The prefix of all metric names.
const PREFIX: &str = "op_conductor_init_";

/// A metric and its samples. `Display` renders it, and renders nothing if it has no sample.
#[derive(Debug)]
pub(crate) struct Gauge {
    name: &'static str,
    help: &'static str,
    /// The values by their rendered labels. One duplicate series would invalidate the whole
    /// output.
    samples: BTreeMap<String, String>,
}

impl Gauge {
    /// Creates a gauge without samples. `name` has no prefix, and `help` is a single line.
    pub(crate) fn new(name: &'static str, help: &'static str) -> Gauge {
        Gauge {
            name,
            help,
            samples: BTreeMap::new(),
        }
    }

    /// Sets the series with these label names and values to the number `value`. The label values
    /// may be untrusted.
    pub(crate) fn set(&mut self, labels: &[(&str, &str)], value: impl Display) {
        let labels: Vec<String> = labels
            .iter()
            .map(|(name, value)| format!("{name}=\"{}\"", escape_label_value(value)))
            .collect();
        self.samples.insert(labels.join(","), value.to_string());
    }
}

impl Display for Gauge {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Gauge {
            name,
            help,
            samples,
        } = self;
        if samples.is_empty() {
            return Ok(());
        }
        writeln!(formatter, "# HELP {PREFIX}{name} {help}")?;
        writeln!(formatter, "# TYPE {PREFIX}{name} gauge")?;
        for (labels, value) in samples {
            writeln!(formatter, "{PREFIX}{name}{{{labels}}} {value}")?;
        }
        Ok(())
    }
}

/// Escapes a label value.
///
/// The escapes of `output::print` are not valid in a label. They are therefore applied first, so
/// that their backslashes are escaped too, and `print` finds nothing left to change.
fn escape_label_value(value: &str) -> String {
    escape_legacy_commands(&one_line(value))
        .replace('\\', "\\\\")
        .replace('"', "\\\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gauge_without_samples_renders_nothing() {
        assert_eq!(Gauge::new("voters", "Number of voters.").to_string(), "");
    }

    #[test]
    fn each_series_is_rendered_once() {
        let mut gauge = Gauge::new("up", "Whether it is up.");
        gauge.set(&[("cluster", "main"), ("server", "b")], 1);
        gauge.set(&[("cluster", "main"), ("server", "a")], 1);
        gauge.set(&[("cluster", "main"), ("server", "b")], 0);

        let text = gauge.to_string();
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines,
            [
                "# HELP op_conductor_init_up Whether it is up.",
                "# TYPE op_conductor_init_up gauge",
                r#"op_conductor_init_up{cluster="main",server="a"} 1"#,
                r#"op_conductor_init_up{cluster="main",server="b"} 0"#,
            ]
        );
    }

    #[test]
    fn label_values_contain_only_valid_escapes() {
        assert_eq!(escape_label_value(r#"a"b\c"#), r#"a\"b\\c"#);
        assert_eq!(escape_label_value("a\n\u{1b}"), r"a\\n\\u{1b}");
        assert_eq!(escape_label_value("##[x]"), r"#\\u{23}[x]");
    }
}
