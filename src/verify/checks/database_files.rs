//! Checks for database files that are oversized, or that were copied as text.

use super::text_copies;
use crate::report::{Finding, FindingId};
use crate::state::{Node, Store, is_corruption};
use crate::verify::node_queries::databases;

const GIB: u64 = 1 << 30;
const TIB: u64 = 1 << 40;

/// bbolt grows a file by at most 16 MiB at a time, so it never leaves this much unused space.
const MAX_UNUSED_LEN: u64 = GIB;
/// From this length on, Linux or bbolt refuses to map a file. (bbolt internal/common maxMapSize)
const UNMAPPABLE_LEN: u64 = 90 * TIB;

/// Returns the findings about the server's two database files.
pub(crate) fn check(node: &Node) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, store) in databases(node) {
        if let Some(finding) = check_database(node, name, store) {
            findings.push(finding.in_node(&node.id).in_file(name));
        }
    }
    findings
}

/// Reports a database that is oversized, or that is corrupt because it was treated as text.
fn check_database(node: &Node, name: &str, store: &Store) -> Option<Finding> {
    if let Some(finding) = check_file_len(store) {
        return Some(finding);
    }
    let is_corrupt = node
        .findings
        .iter()
        .any(|finding| finding.place.file.as_deref() == Some(name) && is_corruption(finding));
    if !is_corrupt {
        return None;
    }
    text_copies::check(&node.path.join(name))
}

/// Reports a file that is too large to be mapped, or much larger than the database in it.
fn check_file_len(store: &Store) -> Option<Finding> {
    let file_len = store.file_len?;
    let used_len = store.page_count.saturating_mul(store.page_size as u64);
    let tebibytes = file_len / TIB;
    let hint = "stop the server, and run `compact --in-place` to shrink the file";

    if file_len >= UNMAPPABLE_LEN {
        let message = format!(
            "op-conductor cannot start because the file is too large for bbolt to map into memory \
             (\"cannot allocate memory\", \"mmap too large\"). Its size is {tebibytes} TiB, but \
             the database uses only {used_len} bytes"
        );
        return Some(Finding::error(FindingId::FileTooLong, message).hint(hint));
    }
    // Without a page size, the used length is unknown.
    if store.page_size == 0 || file_len.saturating_sub(used_len) <= MAX_UNUSED_LEN {
        return None;
    }
    let size = if tebibytes > 0 {
        format!("{tebibytes} TiB")
    } else {
        format!("{} GiB", file_len / GIB)
    };
    let message = format!(
        "the file's size is {size}, but the database uses only {used_len} bytes. The file is \
         sparse, or another program extended it"
    );
    Some(Finding::warning(FindingId::FileTooLong, message).hint(hint))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::Severity;

    /// Returns the severity of the finding about a 64 KiB database in a file of `file_len` bytes.
    fn severity_for_len(file_len: u64) -> Option<Severity> {
        let store = Store {
            file_len: Some(file_len),
            page_size: 4096,
            page_count: 16,
            ..Store::default()
        };
        check_file_len(&store).map(|finding| finding.severity)
    }

    #[test]
    fn oversized_file_is_a_warning_and_unmappable_file_is_an_error() {
        assert_eq!([16 << 20, 1 << 30].map(severity_for_len), [None; 2]);
        assert_eq!(severity_for_len(8 << 40), Some(Severity::Warning));
        assert_eq!(severity_for_len(300 << 40), Some(Severity::Error));
    }
}
