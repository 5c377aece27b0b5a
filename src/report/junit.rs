//! JUnit's XML, for the findings of `verify` and the checks of `gate`.

use quick_junit::{Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

/// A case: one that passed has its text as output, and the others as their message.
pub(crate) fn case(class: &str, name: &str, mut status: TestCaseStatus, text: &str) -> TestCase {
    let is_output = matches!(status, TestCaseStatus::Success { .. }) && !text.is_empty();
    status.set_message(text);
    let mut case = TestCase::new(name, status);
    case.set_classname(class).system_out = is_output.then(|| text.into());
    case
}

/// A whole file.
pub(crate) fn xml(
    name: &str,
    suites: impl IntoIterator<Item = TestSuite>,
) -> Result<String, SerializeError> {
    Report::new(name).add_test_suites(suites).to_string()
}
