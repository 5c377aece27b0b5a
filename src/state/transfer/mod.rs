//! A log as lines of JSON, one entry each: out of a server's log, and into a new server's
//! directory.
//!
//! Import takes the lines in any order. While they arrive in order they are written at once; from
//! the first that doesn't, they go through the scratch store. Memory holds a few entries, however
//! long the log.

mod line;
mod line_reader;
pub mod scratch;
mod sorter;

use std::fs::File;
use std::io::{self, BufRead};
use std::path::{Path, PathBuf};

pub use line::{Digits, Line, LineError, Time};
// The second is its name up to 0.1.0.
#[doc(hidden)]
pub use line::{payload_directory, payload_directory as payload_folder};
use line_reader::Lines;
use serde::Serialize;
use sorter::{Arrival, Order};

use crate::bolt::{self, BulkWriter};
use crate::durable::IoError;
use crate::raft::{CONF_BUCKET, Index, LOGS_BUCKET, StableState, Term};
use crate::report::Progress;
use crate::state::write_stable;

/// Reasons why lines could not become a log. Nothing is left of it.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error("cannot read line {line}")]
    Read { line: u64, source: io::Error },
    #[error("line {line}")]
    Line { line: u64, source: LineError },
    #[error("the input contains no entries")]
    Empty,
    #[error("cannot create the temporary database (set TMPDIR to use another directory)")]
    Directory(#[from] IoError),
    #[error("cannot use the temporary database in {} (set TMPDIR to use another directory)", path.display())]
    Scratch {
        path: PathBuf,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("cannot write the log")]
    Bolt(#[from] bolt::Error),
}

/// Result of an import.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Imported {
    /// First index.
    pub first_index: Index,
    /// Last index.
    pub last_index: Index,
    /// Term of the last entry.
    pub last_term: Term,
    /// Number of lines that didn't come in order, and went through the scratch store.
    pub reordered: u64,
}

/// Reads lines in any order and writes them as a log store to `file`, which is empty.
pub fn import(
    lines: impl BufRead,
    payloads: Option<&Path>,
    file: File,
    page_size: usize,
    progress: &dyn Progress,
) -> Result<Imported, Error> {
    let (mut lines, mut order) = (Lines::new(lines, payloads, progress), Order::default());
    // A second handle, to begin again if the first line is not the lowest.
    let again = file.try_clone().map_err(bolt_io)?;
    let mut writer = BulkWriter::new(file, page_size)?;
    let mut logs = writer.bucket(LOGS_BUCKET, 0)?;
    let mut value = Vec::new();
    while let Some(entry) = lines.next_entry(&mut value)? {
        match order.arrival(entry)? {
            Arrival::Next => logs.push(&entry.index.to_key(), &value)?,
            Arrival::Later => order.set_aside(entry.index, entry.line, &value)?,
            Arrival::Before => {
                logs.finish()?;
                writer.finish()?;
                order.take_back(&again)?;
                again.set_len(0).map_err(bolt_io)?;
                order.set_aside(entry.index, entry.line, &value)?;
                writer = BulkWriter::new(again.try_clone().map_err(bolt_io)?, page_size)?;
                logs = writer.bucket(LOGS_BUCKET, 0)?;
            }
        }
    }
    let imported = order.rest(|index, value| Ok(logs.push(&index.to_key(), value)?))?;
    logs.finish()?;
    writer.bucket(CONF_BUCKET, 0)?.finish()?;
    writer.finish()?;
    Ok(imported)
}

/// Writes a stable store with nothing but the term.
pub fn stable(term: Term, file: File, page_size: usize) -> Result<(), bolt::Error> {
    write_stable(
        &StableState {
            current_term: Some(term),
            ..StableState::default()
        },
        file,
        page_size,
    )
}

fn bolt_io(source: io::Error) -> Error {
    Error::Bolt(bolt::Error::Io {
        what: "I/O error",
        source,
    })
}

#[cfg(test)]
mod tests {
    use std::borrow::Cow;

    use super::*;
    use crate::raft::{AppendedAt, CURRENT_TERM, Log, LogType};
    use crate::state::entries::Entries;

    /// Less than `most` bytes, more or less than those of the entry before.
    fn bytes(index: u64, most: u64) -> Vec<u8> {
        vec![u8::try_from(index % 251).unwrap(); usize::try_from(index * 7 % most).unwrap()]
    }

    fn log(index: u64, term: u64) -> Log<'static> {
        Log {
            index: Index(index),
            term: Term(term),
            kind: if index.is_multiple_of(5) {
                LogType::Noop
            } else {
                LogType::Command
            },
            data: (!index.is_multiple_of(5)).then(|| bytes(index, 40).into()),
            extensions: index.is_multiple_of(3).then(|| bytes(index, 4).into()),
            appended_at: match index % 4 {
                0 => AppendedAt::ZERO,
                1 => AppendedAt::from_unix(1_800_000_000, 123_456_789),
                2 => AppendedAt {
                    seconds: 1,
                    nanos: 2,
                    zone: 60,
                },
                _ => AppendedAt::from_unix(-5, 999_999_999),
            },
        }
    }

    fn lines(logs: impl Iterator<Item = Log<'static>>) -> String {
        logs.map(|log| serde_json::to_string(&Line::new(&log, None).unwrap()).unwrap() + "\n")
            .collect()
    }

    fn try_import(text: &str) -> Result<(Imported, Vec<Log<'static>>), String> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("raft-log.db");
        let file = File::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(&path)
            .unwrap();
        let imported = import(text.as_bytes(), None, file, 4096, &());
        let imported = imported.map_err(|error| format!("{:#}", anyhow::Error::new(error)))?;
        assert_eq!(
            bolt::check(File::open(&path).unwrap()).unwrap().problems,
            []
        );
        assert!(
            bolt::Reader::open(File::open(&path).unwrap())
                .unwrap()
                .bucket(CONF_BUCKET)
                .unwrap()
                .is_some()
        );
        let mut entries = Entries::open(dir.path(), Index(0)).unwrap();
        let mut found = Vec::new();
        while let Some(log) = entries.next_log().unwrap() {
            let owned =
                |bytes: Option<Cow<'_, [u8]>>| bytes.map(|bytes| Cow::Owned(bytes.into_owned()));
            found.push(Log {
                data: owned(log.data),
                extensions: owned(log.extensions),
                ..Log {
                    data: None,
                    extensions: None,
                    ..log
                }
            });
        }
        Ok((imported, found))
    }

    #[test]
    fn export_and_import_give_the_same_entries_in_any_order() {
        let logs = || (7..1007).map(|index| log(index, index / 10));
        let expected: Vec<_> = logs().collect();
        let (imported, found) = try_import(&lines(logs())).unwrap();
        assert_eq!(
            (
                imported.first_index,
                imported.last_index,
                imported.reordered
            ),
            (Index(7), Index(1006), 0)
        );
        assert_eq!(found, expected);
        // Each once, far from its neighbours; the first line is not the lowest.
        let shuffled = (0..1000)
            .map(|number| 7 + number * 379 % 1000)
            .map(|index| log(index, index / 10));
        let (imported, found) = try_import(&lines(shuffled)).unwrap();
        assert!(imported.reordered > 900, "{imported:?}");
        assert_eq!(found, expected);
        let (_, found) = try_import(&lines(logs().rev())).unwrap();
        assert_eq!(found, expected);
    }

    /// raft-boltdb makes both buckets in either file.
    #[test]
    fn a_stable_store_has_the_term_and_both_buckets() {
        let file = tempfile::tempfile().unwrap();
        stable(Term(7), file.try_clone().unwrap(), 4096).unwrap();
        let reader = bolt::Reader::open(file).unwrap();
        let [conf, logs] =
            [CONF_BUCKET, LOGS_BUCKET].map(|name| reader.bucket(name).unwrap().unwrap());
        assert_eq!(
            conf.get(CURRENT_TERM.as_bytes()).unwrap().unwrap()[..],
            7_u64.to_be_bytes()
        );
        assert!(logs.cursor().next().unwrap().is_none());
        assert_eq!([conf.header().sequence, logs.header().sequence], [0, 0]);
    }

    #[test]
    fn what_is_no_log_is_refused_with_its_line() {
        assert!(matches!(
            reject_entries(&[(1, 1), (2, 1), (2, 1)]),
            (3, LineError::Repeated { index: Index(2) })
        ));
        assert!(matches!(
            reject_entries(&[(1, 1), (4, 1), (2, 1)]),
            (
                2,
                LineError::Gap {
                    index: Index(4),
                    missing: 3
                }
            )
        ));
        assert!(matches!(
            reject_entries(&[(1, 2), (2, 1)]),
            (
                2,
                LineError::Term {
                    index: Index(2),
                    term: Term(1),
                    before: Term(2)
                }
            )
        ));
        assert!(matches!(
            reject_entries(&[(3, 3), (1, 1), (2, 4)]),
            (
                1,
                LineError::Term {
                    index: Index(3),
                    term: Term(3),
                    before: Term(4)
                }
            )
        ));
        assert!(matches!(
            reject_entries(&[(0, 1)]),
            (1, LineError::IndexZero)
        ));
        assert!(matches!(
            import(&b"\n\n"[..], None, tempfile::tempfile().unwrap(), 4096, &()),
            Err(Error::Empty)
        ));
        assert!(matches!(reject("{}", None), (1, LineError::Json { .. })));
        let later = r#"{"format_version":2,"index":1,"kind":"command"}"#;
        assert!(matches!(reject(later, None), (1, LineError::Newer(_))));
        for wrong in ["abc", "0xab", "ag"] {
            let line = format!(r#"{{"index":1,"term":1,"type":0,"data":"{wrong}"}}"#);
            assert!(matches!(
                reject(&line, None),
                (1, LineError::Digits { field: "data" })
            ));
        }
        let apart = r#"{"index":1,"term":1,"type":0,"data_file":"x"}"#;
        assert!(matches!(reject(apart, None), (1, LineError::NoPayloads)));
    }

    /// Imports `text`, and returns the number of the rejected line and the reason.
    fn reject(text: &str, payloads: Option<&Path>) -> (u64, LineError) {
        match import(
            text.as_bytes(),
            payloads,
            tempfile::tempfile().unwrap(),
            4096,
            &(),
        ) {
            Err(Error::Line { line, source }) => (line, source),
            other => panic!("expected a rejected line: {other:?}"),
        }
    }

    /// Like [`reject`], for entries that are given as index and term.
    fn reject_entries(entries: &[(u64, u64)]) -> (u64, LineError) {
        reject(
            &lines(entries.iter().map(|(index, term)| log(*index, *term))),
            None,
        )
    }

    #[test]
    fn a_payload_is_read_from_its_directory_and_from_nowhere_else() {
        let dir = tempfile::tempdir().unwrap();
        let payloads = dir.path().join("payloads");
        std::fs::create_dir_all(payloads.join("in")).unwrap();
        for path in ["x", "payloads/x", "payloads/in/x"] {
            std::fs::write(dir.path().join(path), path).unwrap();
        }
        let import_file = |name: &str| {
            let line = format!(r#"{{"index":1,"term":1,"type":0,"data_file":"{name}"}}"#);
            import(
                io::Cursor::new(line),
                Some(&payloads),
                tempfile::tempfile().unwrap(),
                4096,
                &(),
            )
        };
        assert_eq!(import_file("x").unwrap().last_index, Index(1));
        for outside in ["../x", "in/x", "..", "", "/etc/hostname"] {
            let error = import_file(outside).unwrap_err();
            assert!(
                matches!(&error, Error::Line { source: LineError::OutsidePayloads { name }, .. } if name == outside),
                "{outside:?}: {error:?}"
            );
        }
    }

    #[test]
    fn a_payload_that_was_cut_off_is_refused_and_any_that_was_exported_is_taken() {
        let payloads = tempfile::tempdir().unwrap();
        // Not a block, which an export takes all the same.
        let line =
            serde_json::to_string(&Line::new(&log(6, 1), Some(payloads.path())).unwrap()).unwrap();
        let import = |line: &str| {
            import(
                line.as_bytes(),
                Some(payloads.path()),
                tempfile::tempfile().unwrap(),
                4096,
                &(),
            )
            .map_err(|error| format!("{:#}", anyhow::Error::new(error)))
        };
        import(&line).unwrap();
        File::options()
            .write(true)
            .open(payloads.path().join("6.ssz"))
            .unwrap()
            .set_len(1)
            .unwrap();
        let rejected = reject(&line, Some(payloads.path()));
        assert!(
            matches!(rejected, (1, LineError::PayloadLen { name, expected: 2, found: 1 }) if name == "6.ssz")
        );
        import(&line.replace(r#","data_len":2"#, "")).expect("a line of an earlier release");
    }

    #[test]
    fn an_entry_may_have_several_lines() {
        let pretty =
            |log| serde_json::to_string_pretty(&Line::new(&log, None).unwrap()).unwrap() + "\n";
        let text = pretty(log(1, 1)) + &lines([log(2, 1)].into_iter()) + &pretty(log(3, 1));
        assert_eq!(try_import(&text).unwrap().1.len(), 3);
        assert_eq!(try_import(&text.replace('\n', "\r\n")).unwrap().1.len(), 3);
        assert!(matches!(reject("{\n", None), (1, LineError::Json { .. })));
    }

    #[test]
    fn what_log_shows_is_no_export() {
        let error =
            try_import(r#"{"index":1,"term":1,"type":"Command","data_len":3}"#).unwrap_err();
        assert!(error.contains("`log export`"), "{error}");
    }

    /// Editors put one there.
    #[test]
    fn a_mark_before_the_first_line_is_no_part_of_it() {
        let text = lines([log(1, 1), log(2, 1)].into_iter());
        assert_eq!(try_import(&format!("\u{feff}{text}")).unwrap().1.len(), 2);
        assert!(
            try_import(&text.replace('\n', "\n\u{feff}"))
                .unwrap_err()
                .starts_with("line 2: ")
        );
    }
}
