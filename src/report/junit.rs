//! Builds JUnit XML, for the findings of `verify` and the checks of `gate`.

use quick_junit::{Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

use crate::text::one_line;

/// Creates a test case. `detail` becomes the output of a case that passed, and the message of any
/// other case. It may have several lines, so the caller must escape its untrusted parts.
pub(crate) fn test_case(
    class: &str,
    name: &str,
    mut status: TestCaseStatus,
    detail: &str,
) -> TestCase {
    let has_passed = matches!(status, TestCaseStatus::Success { .. });
    status.set_message(detail);

    let mut case = TestCase::new(one_line(name), status);
    case.set_classname(one_line(class));
    if has_passed && !detail.is_empty() {
        case.set_system_out(detail);
    }
    case
}

/// Serializes test suites as a complete JUnit XML document.
pub(crate) fn to_xml(
    name: &str,
    suites: impl IntoIterator<Item = TestSuite>,
) -> Result<String, SerializeError> {
    Report::new(name).add_test_suites(suites).to_string()
}
