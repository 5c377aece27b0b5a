//! Read-only views of a file for inspection: a single page, the tree, and the use of each page.
//!
//! Corruption does not abort a walk. A corrupt page is reported, and the pages below it are
//! skipped.

mod page_map;
mod page_view;
#[cfg(test)]
mod tests;
mod tree;

pub use self::page_map::{PageMap, PageUse};
pub use self::page_view::{ElementView, PageView};
pub use self::tree::{TreeItem, TreeLeaves, TreePage};
