//! The rules that every result of `salvage` must satisfy, given the true history of the log.

use std::collections::BTreeSet;
use std::io::BufRead;

use op_conductor_init::bolt::{Meta, Reader};
use op_conductor_init::raft::codec::decode_log;
use op_conductor_init::salvage::Salvaged;

use super::history::{EntriesByIndex, LogHistory, StableHistory};

/// The true history of a server, and the way in which its file was corrupted.
pub(crate) struct SalvageCase<'a> {
    /// One of [`CORRUPTION_KINDS`](super::CORRUPTION_KINDS).
    pub(crate) kind: &'a str,
    pub(crate) log: &'a LogHistory,
    /// An unrelated log, whose pages may have been mixed into the file.
    pub(crate) other: &'a LogHistory,
    pub(crate) stable: &'a StableHistory,
    /// The index of the newest snapshot. Raft needs no entry up to this index.
    pub(crate) covered: u64,
}

/// Checks the report and the `output` entries that `salvage` produced from `corrupt_file`, and
/// describes the first rule that they violate.
pub(crate) fn check_salvage_result(
    case: &SalvageCase<'_>,
    corrupt_file: &[u8],
    report: &Salvaged,
    output: &EntriesByIndex,
) -> Result<(), String> {
    let result = SalvageResult {
        case,
        corrupt_file,
        report,
        output,
    };
    result.check_nothing_lost_claim()?;
    result.check_no_entry_is_invented()?;
    result.check_no_intact_entry_is_missed()
}

/// The input and output of one run of `salvage`.
struct SalvageResult<'a> {
    case: &'a SalvageCase<'a>,
    corrupt_file: &'a [u8],
    report: &'a Salvaged,
    output: &'a EntriesByIndex,
}

impl SalvageResult<'_> {
    /// If the report claims that nothing was lost, the output must equal the true log.
    fn check_nothing_lost_claim(&self) -> Result<(), String> {
        let log = self.case.log;
        if !self.report.nothing_lost || self.is_undetectable() || self.output_equals(&log.last) {
            return Ok(());
        }

        // If its meta did not reach the disk, the last transaction was never committed.
        let is_rolled_back = read_meta(self.corrupt_file) == read_meta(&log.images[0]);
        if is_rolled_back && self.output_equals(&log.before) {
            return Ok(());
        }
        Err("the report claims that nothing was lost, but the entries differ".to_owned())
    }

    /// Every entry in the output must have been stored in one of the two logs, unless a SALVAGE-009
    /// finding covers it.
    fn check_no_entry_is_invented(&self) -> Result<(), String> {
        // With a single entry, `salvage` cannot know that the entry should contain a block.
        let is_single_entry = self.output.len() == 1 && !self.report.nothing_lost;

        for (&index, (term, value)) in self.output {
            let was_stored = [self.case.log, self.case.other]
                .iter()
                .filter_map(|log| log.ever.get(&(index, *term)))
                .any(|stored| is_same_entry(stored, value));
            if !was_stored && !is_single_entry && !self.has_finding_for("SALVAGE-009", index) {
                return Err(format!("entry {index} of term {term} was never committed"));
            }
        }
        Ok(())
    }

    /// Every needed entry whose bytes survived in the file must be in the output, unless a
    /// SALVAGE-005 finding covers it.
    fn check_no_intact_entry_is_missed(&self) -> Result<(), String> {
        let log = self.case.log;
        let is_undetectable = self.is_undetectable();

        for &index in
            find_intact_entries(self.corrupt_file, &log.last).range(self.case.covered + 1..)
        {
            let (term, value) = &log.last[&index];
            let is_salvaged = self
                .output
                .get(&index)
                .is_some_and(|(_, salvaged)| is_same_entry(salvaged, value));
            let is_excused = is_undetectable
                || self.is_ambiguous(index)
                || self.has_finding_for("SALVAGE-005", index);
            if !is_salvaged && !is_excused {
                return Err(format!(
                    "entry {index} of term {term} is in the file and was not found"
                ));
            }
        }
        Ok(())
    }

    /// Returns whether the output equals `expected`. Entries that the snapshot covers may be
    /// absent.
    fn output_equals(&self, expected: &EntriesByIndex) -> bool {
        let has_only_expected = self.output.iter().all(|(index, (_, value))| {
            expected
                .get(index)
                .is_some_and(|(_, expected)| is_same_entry(expected, value))
        });
        has_only_expected && self.has_needed_indexes(expected)
    }

    /// Returns whether the output has every index of `entries` that the snapshot does not cover.
    fn has_needed_indexes(&self, entries: &EntriesByIndex) -> bool {
        entries
            .range(self.case.covered + 1..)
            .all(|(index, _)| self.output.contains_key(index))
    }

    /// Returns whether the report has a finding `id` whose range includes `index`.
    fn has_finding_for(&self, id: &str, index: u64) -> bool {
        self.report.possible_losses.iter().any(|finding| {
            finding.id == id
                && finding.place.first_index <= Some(index)
                && Some(index) <= finding.place.last_index
        })
    }

    /// Returns whether the file mixes two logs that both had an entry at `index`, and the report
    /// admits a loss. `salvage` cannot always determine to which log such an entry belongs.
    fn is_ambiguous(&self, index: u64) -> bool {
        let is_in_other_log = self
            .case
            .other
            .ever
            .range((index, 0)..=(index, u64::MAX))
            .next()
            .is_some();
        self.mixes_two_logs() && is_in_other_log && !self.report.nothing_lost
    }

    fn mixes_two_logs(&self) -> bool {
        self.case.kind == "two generations"
    }

    /// Returns whether the corrupt file cannot be distinguished from an intact one.
    fn is_undetectable(&self) -> bool {
        self.is_entirely_other_log() || self.is_plausible_older_log()
    }

    /// Returns whether every reachable page came from the other log.
    fn is_entirely_other_log(&self) -> bool {
        self.mixes_two_logs()
            && self.output.iter().all(|(index, (term, value))| {
                self.case.other.ever.get(&(*index, *term)) == Some(value)
            })
    }

    /// Returns whether lost writes exposed older entries that fit the log.
    ///
    /// If Raft replaced the newest entries and the disk lost that entire write, the page still has
    /// the entries that were removed earlier, as if they had just been appended.
    fn is_plausible_older_log(&self) -> bool {
        let log = self.case.log;
        self.case.kind.starts_with("last writes")
            && self.has_needed_indexes(&log.before)
            && self.output.iter().all(|(&index, &(term, _))| {
                log.before.contains_key(&index) || was_removed(log, index, term)
            })
    }
}

/// Returns whether the log once had this entry, and then deleted it or replaced it in a later term.
fn was_removed(log: &LogHistory, index: u64, term: u64) -> bool {
    log.ever.contains_key(&(index, term))
        && log
            .last
            .get(&index)
            .is_none_or(|(last_term, _)| *last_term > term)
}

fn read_meta(file: &[u8]) -> Option<Meta> {
    Some(Reader::open(file).ok()?.meta())
}

/// Returns whether two encoded entries are equal apart from their timestamps, which no checksum
/// protects.
fn is_same_entry(left: &[u8], right: &[u8]) -> bool {
    if left == right {
        return true;
    }
    let left = decode_log(left).unwrap();
    let right = decode_log(right).unwrap();
    left.index == right.index
        && left.term == right.term
        && left.kind == right.kind
        && left.data == right.data
        && left.extensions == right.extensions
}

/// Returns the indexes of the `entries` whose key and value appear intact anywhere in `file`.
fn find_intact_entries(file: &[u8], entries: &EntriesByIndex) -> BTreeSet<u64> {
    /// The start of every encoded entry: a MessagePack map of six fields, and the first field name.
    const ENTRY_PREFIX: &[u8] = b"\x86\xaaAppendedAt";
    const KEY_LEN: usize = 8;

    let mut indexes = BTreeSet::new();
    let mut unread = file;
    // `skip_until` is fast even in a build without optimization.
    while unread.skip_until(ENTRY_PREFIX[0]).unwrap() > 0 {
        let start = file.len() - unread.len() - 1;
        if start < KEY_LEN || !file[start..].starts_with(ENTRY_PREFIX) {
            continue;
        }

        let index = u64::from_be_bytes(file[start - KEY_LEN..start].try_into().unwrap());
        if entries
            .get(&index)
            .is_some_and(|(_, value)| file[start..].starts_with(value))
        {
            indexes.insert(index);
        }
    }
    indexes
}
