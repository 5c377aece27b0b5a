//! Decides whether a hexadecimal value refers to a block by its number or by a prefix of its hash.

use super::{Entries, Error, Filter, WantedBlock};
use crate::raft::Index;

impl Entries {
    /// Returns whether a hexadecimal value, which has these `digits` and equals `number`, is a
    /// block number. That is the case only if the log has that block, and no hash with that
    /// prefix.
    pub(crate) fn is_block_number(&self, number: u64, digits: &str) -> Result<bool, Error> {
        Ok(self.find_block(number)?.is_some() && !self.has_hash_prefix(digits)?)
    }

    /// Returns whether the log has a block whose hash starts with `digits`. This may read the
    /// entire log, but does not move this reader.
    fn has_hash_prefix(&self, digits: &str) -> Result<bool, Error> {
        let filter = Filter {
            block: Some(WantedBlock::Hash(digits.to_owned())),
            ..Filter::default()
        };
        let mut entries = Entries::open_file(self.path(), Index(0))?;
        while let Some(log) = entries.next_log()? {
            if filter.matches(&log) {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
