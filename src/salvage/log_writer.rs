//! The new databases, packed, of what was taken.

use std::collections::BTreeMap;
use std::fs::File;

use super::block_check::{Block, Blocks, Judged};
use super::database::Database;
use super::entry_scan::{Entry, find_copies, find_entries};
use super::extents::{Origin, Piece};
use crate::bolt::{self, BulkWriter, Reader};
use crate::raft::codec::decode_log;
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET, Term};

/// Bytes of the copies that are taken instead of entries with a wrong hash.
const MOST_COPIED_LEN: usize = 64 << 20;

/// Writes the entries `taken` to `file`, which is empty, and judges them. Of an entry that was
/// changed, a copy that was not is taken if there is one anywhere.
pub(super) fn write_log(
    database: &Database<'_>,
    taken: &[Piece],
    file: &File,
) -> Result<Judged, bolt::Error> {
    write_entries(database, taken, &Copies::new(), file)?;
    let judged = Blocks::judge(file)?;
    let copies = better_copies(database, &judged.wrong)?;
    if copies.is_empty() {
        return Ok(judged);
    }
    file.set_len(0).map_err(|source| bolt::Error::Io {
        what: "cannot write the log",
        source,
    })?;
    write_entries(database, taken, &copies, file)?;
    Blocks::judge(file)
}

/// An entry that the state before the last has with other bytes, though of the same term: one log
/// never has both.
pub(super) fn contradiction(
    database: &Database<'_>,
    file: &File,
) -> Result<Option<Index>, bolt::Error> {
    let written = Reader::open(file)?;
    let Some(logs) = written.bucket(LOGS_BUCKET)? else {
        return Ok(None);
    };
    let mut leaves = database.leaves()?;
    for page in database.leaves_before() {
        let found = find_entries(&mut leaves, page, false, false)?;
        for entry in found.entries {
            let other = logs
                .get(&entry.index.to_key())?
                .filter(|other| *other != entry.bytes(leaves.run()));
            if other
                .is_some_and(|other| decode_log(&other).is_ok_and(|other| other.term == entry.term))
            {
                return Ok(Some(entry.index));
            }
        }
    }
    Ok(None)
}

fn write_entries(
    database: &Database<'_>,
    taken: &[Piece],
    copies: &Copies,
    file: &File,
) -> Result<(), bolt::Error> {
    let file = file.try_clone().map_err(|source| bolt::Error::Io {
        what: "cannot write the log",
        source,
    })?;
    let mut writer = BulkWriter::new(file, database.page_size())?;
    let mut logs = writer.bucket(LOGS_BUCKET, 0)?;
    let mut leaves = database.leaves()?;
    for piece in taken {
        let found = find_entries(
            &mut leaves,
            piece.page,
            false,
            piece.origin == Origin::LostPages,
        )?;
        let is_of_it =
            |it: &&Entry| it.term == piece.term && (piece.first..=piece.last).contains(&it.index.0);
        for entry in found.entries.iter().filter(is_of_it) {
            let value = copies
                .get(&entry.index)
                .map_or_else(|| entry.bytes(leaves.run()), Vec::as_slice);
            database.progress.advance(value.len() as u64);
            logs.push(&entry.index.to_key(), value)?;
        }
    }
    logs.finish()?;
    writer.bucket(CONF_BUCKET, 0)?.finish()?;
    writer.finish().map(drop)
}

/// Values of entries that are taken from elsewhere.
type Copies = BTreeMap<Index, Vec<u8>>;

/// Copies of the entries `wrong` whose blocks have the right hash.
fn better_copies(
    database: &Database<'_>,
    wrong: &BTreeMap<Index, Term>,
) -> Result<Copies, bolt::Error> {
    let (mut copies, mut len) = (Copies::new(), 0);
    if wrong.is_empty() {
        return Ok(copies);
    }
    database.each_page(&mut |leaves, page, _| {
        let found = find_copies(leaves, page)?;
        for entry in found
            .iter()
            .filter(|entry| wrong.get(&entry.index) == Some(&entry.term))
        {
            let value = entry.bytes(leaves.run());
            let is_new = !copies.contains_key(&entry.index) && len + value.len() <= MOST_COPIED_LEN;
            if is_new && Block::of(value) == Block::Right {
                len += value.len();
                copies.insert(entry.index, value.to_vec());
            }
        }
        Ok(())
    })?;
    Ok(copies)
}
