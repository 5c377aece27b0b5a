//! Decides which bytes of a page can be shared without revealing a stored value.

use super::element::{BUCKET_HEADER_LEN, ELEMENT_LEN};
use super::inspect::{ElementView, PageView};
use super::page::{PAGE_HEADER_LEN, PageKind};

impl PageView {
    /// Returns whether the byte at `offset` belongs to a header or a key, and is therefore safe to
    /// share. Any other byte may belong to a current or former value.
    pub(crate) fn is_structural(&self, offset: usize) -> bool {
        match self.header.kind() {
            Some(PageKind::Meta | PageKind::Freelist) => true,
            Some(PageKind::Branch | PageKind::Leaf) => {
                let headers_end = PAGE_HEADER_LEN + ELEMENT_LEN * self.elements.len();
                offset < headers_end
                    || self
                        .elements
                        .iter()
                        .any(|element| is_in_key_or_bucket_header(element, offset))
            }
            None => offset < PAGE_HEADER_LEN,
        }
    }
}

fn is_in_key_or_bucket_header(element: &ElementView, offset: usize) -> bool {
    let bucket_header = element.value.start..element.value.start + BUCKET_HEADER_LEN;
    element.key.contains(&offset) || (element.is_bucket && bucket_header.contains(&offset))
}
