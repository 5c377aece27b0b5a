//! Writes the selected entries to a new log store, and replaces corrupt ones with intact copies.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;

use super::block_check::{BlockReport, EntryIntegrity, check_blocks};
use super::database::CorruptDatabase;
use super::entry_ranges::EntryRange;
use super::entry_scan::{PageContext, find_entries, find_raw_entries};
use crate::bolt::{self, BulkWriter, Reader};
use crate::raft::codec::decode_log;
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET, Term};

/// Maximum total length of the intact copies that are held in memory.
const MAX_REPLACEMENTS_LEN: usize = 64 << 20;

/// Intact copies of corrupt entries, as encoded values by index.
type Replacements = BTreeMap<Index, Vec<u8>>;

/// Writes the entries of `ranges` to the empty `file`, and checks their blocks.
///
/// If the database has an intact copy of a corrupt entry on any page, the log is written again with
/// that copy.
pub(super) fn write_log(
    database: &CorruptDatabase<'_>,
    ranges: &[EntryRange],
    file: &File,
) -> Result<BlockReport, bolt::Error> {
    write_entries(database, ranges, &Replacements::new(), file)?;
    let report = check_blocks(file)?;
    // An intact copy proves that an entry which seems to have an unknown format is corrupt.
    let mut suspect_entries = report.corrupt_entries.clone();
    suspect_entries.extend(&report.unknown_entries);
    let replacements = find_intact_copies(database, &suspect_entries)?;
    if replacements.is_empty() {
        return Ok(report);
    }

    file.set_len(0).map_err(write_error)?;
    write_entries(database, ranges, &replacements, file)?;
    check_blocks(file)
}

/// Returns the index of an entry in the new log `file` for which the previous database version has
/// the same term but different bytes. One log never contains both.
pub(super) fn find_conflicting_entry(
    database: &CorruptDatabase<'_>,
    file: &File,
) -> Result<Option<Index>, bolt::Error> {
    let new_log = Reader::open(file)?;
    let Some(logs) = new_log.bucket(LOGS_BUCKET)? else {
        return Ok(None);
    };
    let mut leaf_reader = database.leaf_reader()?;
    for page in database.previous_version_leaves() {
        for entry in find_entries(&mut leaf_reader, page, PageContext::default())?.entries {
            if let Some(written) = logs.get(&entry.index.to_key())?
                && written != entry.bytes(leaf_reader.run())
                && decode_log(&written).is_ok_and(|log| log.term == entry.term)
            {
                return Ok(Some(entry.index));
            }
        }
    }
    Ok(None)
}

/// Writes a log store with the entries of `ranges`, and prefers the values in `replacements`.
fn write_entries(
    database: &CorruptDatabase<'_>,
    ranges: &[EntryRange],
    replacements: &Replacements,
    file: &File,
) -> Result<(), bolt::Error> {
    let file = file.try_clone().map_err(write_error)?;
    let mut writer = BulkWriter::new(file, database.page_size())?;
    let mut logs = writer.bucket(LOGS_BUCKET, 0)?;
    let mut leaf_reader = database.leaf_reader()?;

    for range in ranges {
        let context = PageContext {
            is_inside_leaf: false,
            is_unreachable: !range.origin.is_reachable(),
        };
        for entry in find_entries(&mut leaf_reader, range.page, context)?.entries {
            if !range.contains(entry.id()) {
                continue;
            }
            let value = match replacements.get(&entry.index) {
                Some(replacement) => replacement.as_slice(),
                None => entry.bytes(leaf_reader.run()),
            };
            database.progress.advance(value.len() as u64);
            logs.push(&entry.index.to_key(), value)?;
        }
    }

    logs.finish()?;
    writer.bucket(CONF_BUCKET, 0)?.finish()?;
    writer.finish()?;
    Ok(())
}

/// Searches all pages for copies of `corrupt_entries` whose blocks have a valid hash.
fn find_intact_copies(
    database: &CorruptDatabase<'_>,
    corrupt_entries: &BTreeMap<Index, Term>,
) -> Result<Replacements, bolt::Error> {
    let mut replacements = Replacements::new();
    if corrupt_entries.is_empty() {
        return Ok(replacements);
    }

    let mut total_len = 0;
    database.visit_pages(&mut |leaf_reader, page, _| {
        for entry in find_raw_entries(leaf_reader, page)? {
            let is_needed = corrupt_entries.get(&entry.index) == Some(&entry.term)
                && !replacements.contains_key(&entry.index);
            let value = entry.bytes(leaf_reader.run());
            if is_needed
                && total_len + value.len() <= MAX_REPLACEMENTS_LEN
                && EntryIntegrity::from_value(value) == EntryIntegrity::ValidBlock
            {
                total_len += value.len();
                replacements.insert(entry.index, value.to_vec());
            }
        }
        Ok(())
    })?;
    Ok(replacements)
}

fn write_error(source: io::Error) -> bolt::Error {
    bolt::Error::Io {
        what: "cannot write the log",
        source,
    }
}
