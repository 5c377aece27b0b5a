//! Databases whose whole history is known, what happens to them, and what must be true of what
//! `salvage` makes of them.

mod corruption;
pub(crate) mod history;

use std::collections::BTreeSet;
use std::io::BufRead;
use std::path::Path;
use std::time::Duration;
use std::{fs, iter};

pub(crate) use corruption::{KINDS, damage};
pub(crate) use history::{Entries, LogHistory, StableHistory};
use op_conductor_init::bolt::{self, Reader};
use op_conductor_init::raft::codec::decode_log;
use op_conductor_init::raft::{Index, LOGS_BUCKET};
use op_conductor_init::report::Finding;
use op_conductor_init::salvage::{Destination, Salvaged, WhichLog, salvage};

/// The entries of a log store, which must be sound.
fn entries(path: &Path) -> Entries {
    let bytes = fs::read(path).unwrap();
    assert_eq!(bolt::check(&bytes[..]).unwrap().problems, []);
    let reader = Reader::open(&bytes[..]).unwrap();
    let bucket = reader.bucket(LOGS_BUCKET).unwrap().unwrap();
    let (mut cursor, mut found) = (bucket.cursor(), Entries::new());
    while let Some(entry) = cursor.next().unwrap() {
        let log = decode_log(entry.value).unwrap();
        assert_eq!(Index::from_key(entry.key).unwrap(), log.index);
        found.insert(log.index.0, (log.term.0, entry.value.to_vec()));
    }
    found
}

/// Whether a doubt of this kind names the entry.
fn names(doubts: &[Finding], id: &str, index: u64) -> bool {
    let within = |doubt: &Finding| {
        doubt.place.first_index <= Some(index) && Some(index) <= doubt.place.last_index
    };
    doubts.iter().any(|doubt| doubt.id == id && within(doubt))
}

/// Indexes of the entries of `last` whose bytes are in `file`, with the key before them, wherever
/// that is.
fn still_there(file: &[u8], last: &Entries) -> BTreeSet<u64> {
    // What every entry begins with: a map of six, and its first key.
    const START: &[u8] = b"\x86\xaaAppendedAt";
    // `skip_until` is fast without optimization too.
    let mut rest = file;
    let bytes = iter::from_fn(|| {
        let is_found = rest.skip_until(START[0]).unwrap() > 0;
        is_found.then(|| file.len() - rest.len() - 1)
    });
    let starts = bytes.filter(|at| *at >= 8 && file[*at..].starts_with(START));
    let entry = |at: usize| {
        let index = u64::from_be_bytes(file[at - 8..at].try_into().unwrap());
        last.get(&index)
            .filter(|(_, value)| file[at..].starts_with(value))
            .map(|_| index)
    };
    starts.filter_map(entry).collect()
}

/// Whether two entries are the same but for the time, of which nothing has a checksum.
fn is_same(a: &[u8], b: &[u8]) -> bool {
    let parts = |value| {
        decode_log(value)
            .map(|log| (log.index, log.term, log.kind, log.data, log.extensions))
            .unwrap()
    };
    a == b || parts(a) == parts(b)
}

/// A server whose log is damaged.
pub(crate) struct Case<'a> {
    pub(crate) kind: &'a str,
    pub(crate) log: &'a LogHistory,
    /// Another log, of which pages may be in the file.
    pub(crate) other: &'a LogHistory,
    pub(crate) stable: &'a StableHistory,
    /// Index of the newest snapshot: raft needs nothing up to that.
    pub(crate) covered: u64,
}

/// When every page that is reached is of another log, the file can't tell.
fn is_all_of_other(case: &Case<'_>, found: &Entries) -> bool {
    let is_others = |(index, (term, value)): (&u64, &(u64, Vec<u8>))| {
        case.other.ever.get(&(*index, *term)) == Some(value)
    };
    case.kind == "two generations" && found.iter().all(is_others)
}

/// When raft replaced the newest entries, and the disk dropped that write whole, then the page
/// still has those that were removed before: as if they had been appended just now.
fn is_older_page_that_fits(case: &Case<'_>, found: &Entries) -> bool {
    let LogHistory {
        last, before, ever, ..
    } = case.log;
    let was_removed = |(index, (term, _)): (&u64, &(u64, Vec<u8>))| {
        let is_newer = last.get(index).is_none_or(|(newer, _)| newer > term);
        before.contains_key(index) || (ever.contains_key(&(*index, *term)) && is_newer)
    };
    let has_all = before
        .range(case.covered + 1..)
        .all(|(index, _)| found.contains_key(index));
    case.kind.starts_with("last writes") && has_all && found.iter().all(was_removed)
}

/// What must be true of each output.
pub(crate) fn judge(
    case: &Case<'_>,
    damaged: &[u8],
    salvaged: &Salvaged,
    found: &Entries,
) -> Result<(), String> {
    let (Case { log, other, .. }, doubts) = (case, &salvaged.doubts);
    let is_mixed = case.kind == "two generations";
    // Without its meta a transaction was never committed.
    let is_committed = Reader::open(damaged).ok().map(|it| it.meta())
        != Reader::open(&log.images[0][..]).ok().map(|it| it.meta());
    // What a snapshot covers need not be there.
    let equals = |entries: &Entries| {
        let is_same = |(index, (_, value)): (&u64, &(u64, Vec<u8>))| {
            entries.get(index).is_some_and(|it| is_same(&it.1, value))
        };
        found.iter().all(is_same)
            && entries
                .range(case.covered + 1..)
                .all(|(index, _)| found.contains_key(index))
    };
    let is_unknowable = is_all_of_other(case, found) || is_older_page_that_fits(case, found);
    if salvaged.nothing_lost
        && !is_unknowable
        && !(equals(&log.last) || (!is_committed && equals(&log.before)))
    {
        return Err("nothing lost, but other entries".to_owned());
    }
    for (index, (term, value)) in found {
        let is_committed = [log, other].iter().any(|log| {
            log.ever
                .get(&(*index, *term))
                .is_some_and(|it| is_same(it, value))
        });
        // That an only entry should have a block can't be known.
        let is_alone = found.len() == 1 && !salvaged.nothing_lost;
        if !is_committed && !is_alone && !names(doubts, "SALVAGE-009", *index) {
            return Err(format!("entry {index} of term {term} was never committed"));
        }
    }
    for index in still_there(damaged, &log.last)
        .into_iter()
        .filter(|index| *index > case.covered)
    {
        let is_found = found
            .get(&index)
            .is_some_and(|it| is_same(&it.1, &log.last[&index].1));
        // Which of two logs in one file an entry is of can't always be told.
        let others = other.ever.range((index, 0)..=(index, u64::MAX)).next();
        let is_unclear = is_unknowable || (is_mixed && others.is_some() && !salvaged.nothing_lost);
        if !is_found && !is_unclear && !names(doubts, "SALVAGE-005", index) {
            return Err(format!(
                "entry {index} of term {} is in the file and was not found",
                log.last[&index].0
            ));
        }
    }
    Ok(())
}

/// Salvages the server `state/a` in `dir` with these databases to `out/a`, and reads the new log.
pub(crate) fn run(dir: &Path, log: &[u8], stable: &[u8]) -> (Salvaged, Entries) {
    let (state, out) = (dir.join("state/a"), dir.join("out"));
    fs::create_dir_all(&state).unwrap();
    let _ = fs::remove_dir_all(&out);
    fs::write(state.join("raft-log.db"), log).unwrap();
    fs::write(state.join("raft-stable.db"), stable).unwrap();
    // A command that another test starts has our handles for a moment, and with them the locks.
    let lock_timeout = Duration::from_secs(10);
    let salvaged = salvage(
        &state,
        WhichLog::Newest,
        Destination::Directory(&out),
        lock_timeout,
        &(),
    )
    .unwrap();
    let found = entries(&out.join("a/raft-log.db"));
    assert_eq!(
        bolt::check(&fs::read(out.join("a/raft-stable.db")).unwrap()[..])
            .unwrap()
            .problems,
        []
    );
    let is_same = |name: &str, bytes: &[u8]| fs::read(state.join(name)).unwrap() == bytes;
    assert!(
        is_same("raft-log.db", log) && is_same("raft-stable.db", stable),
        "the input is not changed"
    );
    (salvaged, found)
}

/// Which entries were found, and where.
pub(crate) fn spans(salvaged: &Salvaged) -> impl Iterator<Item = String> {
    salvaged
        .entries
        .iter()
        .map(|it| format!("{}..{} {:?}", it.first_index, it.last_index, it.origin))
}

/// The outcome in words.
pub(crate) fn told(salvaged: &Salvaged) -> String {
    let doubts = salvaged
        .doubts
        .iter()
        .map(|it| format!("  {} {} {}", it.id, it.place, it.message));
    spans(salvaged).chain(doubts).collect::<Vec<_>>().join("\n")
}
