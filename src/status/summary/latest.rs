//! A list of bounded length.

use std::collections::VecDeque;

/// The latest `MAX_LEN` items of a series, and the number of the earlier ones.
#[derive(Debug, Clone)]
pub(crate) struct Latest<T, const MAX_LEN: usize> {
    items: VecDeque<T>,
    omitted_count: u64,
}

impl<T, const MAX_LEN: usize> Default for Latest<T, MAX_LEN> {
    fn default() -> Self {
        Latest {
            items: VecDeque::new(),
            omitted_count: 0,
        }
    }
}

impl<T, const MAX_LEN: usize> Latest<T, MAX_LEN> {
    pub(super) fn push(&mut self, item: T) {
        if self.items.len() == MAX_LEN {
            self.items.pop_front();
            self.omitted_count += 1;
        }
        self.items.push_back(item);
    }

    /// Returns the items that were kept, from the earliest to the latest.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.items.iter()
    }

    pub(crate) fn last(&self) -> Option<&T> {
        self.items.back()
    }

    pub(crate) fn omitted_count(&self) -> u64 {
        self.omitted_count
    }
}
