//! Checks the JUnit and HTML reports of `verify`, `status` and `gate`.

use std::fs;
use std::path::Path;

use super::output::RunOutput;

/// Asserts that both reports have the verdict of the run's exit status, and name the program's
/// version.
#[track_caller]
pub(crate) fn assert_reports_agree(junit_path: &Path, html_path: &Path, output: &RunOutput) {
    let verdict = match output.exit_code() {
        0 => "passed",
        1 => "failed",
        _ => "unknown",
    };

    let xml = fs::read_to_string(junit_path).unwrap();
    let junit_verdict = match quick_junit::Report::deserialize_from_str(&xml).unwrap() {
        report if report.failures > 0 => "failed",
        report if report.errors > 0 => "unknown",
        _ => "passed",
    };
    assert_eq!(junit_verdict, verdict, "{xml}\n{output}");

    let page = fs::read_to_string(html_path).unwrap();
    let heading = page.lines().find(|line| line.starts_with("<h1")).unwrap();
    assert!(
        heading.contains(&format!("class=\"{verdict}\"")),
        "{heading}\n{output}"
    );

    for report in [xml, page] {
        assert!(report.contains(env!("CARGO_PKG_VERSION")), "{report}");
    }
}
