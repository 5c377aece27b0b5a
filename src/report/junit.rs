//! Builds JUnit XML, for the findings of `verify` and the checks of `gate`.

use quick_junit::{Report, SerializeError, TestCase, TestCaseStatus, TestSuite};

use crate::text::one_line;

/// Creates a test case. `detail` may have several lines, so the caller must escape its untrusted
/// parts.
///
/// `detail` becomes the output of a case that passed. For any other case, its first line is the
/// message, and all of it is the content, because GitLab shows only the content.
pub(crate) fn test_case(
    class: &str,
    name: &str,
    mut status: TestCaseStatus,
    detail: &str,
) -> TestCase {
    let has_passed = matches!(status, TestCaseStatus::Success { .. });
    status.set_message(detail.lines().next().unwrap_or_default());
    status.set_description(detail);

    let mut case = TestCase::new(one_line(name), status);
    case.set_classname(one_line(class));
    if has_passed && !detail.is_empty() {
        case.set_system_out(detail);
    }
    case
}

/// Serializes test suites as a complete JUnit XML document, which is well-formed for any text.
/// Each suite names the version of this program.
pub(crate) fn to_xml(
    name: &str,
    suites: impl IntoIterator<Item = TestSuite>,
) -> Result<String, SerializeError> {
    let mut report = Report::new(name);
    for mut suite in suites {
        suite.add_property(("program_version", env!("CARGO_PKG_VERSION")));
        report.add_test_suite(suite);
    }

    // The schema of Jenkins's xUnit plugin (junit-10.xsd) forbids `skipped` on the root element, and
    // quick-junit always writes it. The root comes first, and quotes in its name are escaped.
    let skipped_attribute = format!(" skipped=\"{}\"", report.skipped);
    let xml = report.to_string()?.replacen(&skipped_attribute, "", 1);
    Ok(escape_noncharacters(&xml))
}

/// Escapes the two characters that XML forbids, and that quick-junit does not remove. (XML 1.0,
/// section 2.2)
pub(crate) fn escape_noncharacters(text: &str) -> String {
    text.replace('\u{fffe}', "\\u{fffe}")
        .replace('\u{ffff}', "\\u{ffff}")
}

#[cfg(test)]
mod tests {
    use quick_junit::NonSuccessKind;

    use super::*;

    fn xml_with_case(status: TestCaseStatus, detail: &str) -> String {
        let mut suite = TestSuite::new("suite");
        suite.add_test_case(test_case("class", "case", status, detail));
        to_xml("report", [suite]).unwrap()
    }

    #[test]
    fn failure_and_error_have_their_whole_reason_as_content() {
        for (kind, tag) in [
            (NonSuccessKind::Failure, "failure"),
            (NonSuccessKind::Error, "error"),
        ] {
            let xml = xml_with_case(TestCaseStatus::non_success(kind), "a < b\nhint: c");
            let element = format!("<{tag} message=\"a &lt; b\">a &lt; b\nhint: c</{tag}>");
            assert!(xml.contains(&element), "{xml}");
        }
    }

    #[test]
    fn no_text_adds_a_character_that_xml_forbids() {
        // The text after an escape character would be removed as a terminal's control sequence.
        let mut text: String = ('\0'..='\u{10000}').filter(|&c| c != '\u{1b}').collect();
        text.push('\u{1b}');
        let xml = xml_with_case(TestCaseStatus::non_success(NonSuccessKind::Failure), &text);
        let forbidden = xml.chars().find(
            |c| !matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..=char::MAX),
        );
        assert_eq!(forbidden, None);
        assert!(xml.contains("\\u{fffe}\\u{ffff}"));
    }

    #[test]
    fn skipped_cases_are_counted_only_in_their_suite() {
        let xml = xml_with_case(TestCaseStatus::skipped(), "no spare voter");
        let (root, suite) = xml.split_once("<testsuite ").unwrap();
        assert!(!root.contains("skipped"), "{xml}");
        assert!(suite.contains(" skipped=\"1\""), "{xml}");
    }
}
