//! Whether raft and op-conductor can load a snapshot.

use std::io::{self, Read};
use std::path::Path;

use super::PEEK_LEN;
use crate::durable::open_file;
use crate::payload::{Head, NotAPayload};
use crate::raft::codec::decode_peers;
use crate::raft::{CRC64, META_FILE, STATE_FILE, SnapshotMeta};
use crate::report::{Finding, FindingId, Severity};
use crate::state::corruption::ADD_AGAIN;

/// Number of the newest snapshots that are checked; op-conductor keeps one.
pub(in crate::state) const MOST_CHECKED: usize = 100;

/// Actual content of a state.bin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateFile {
    /// Its length in bytes.
    pub len: u64,
    /// Its checksum.
    pub crc: u64,
    /// The block in it.
    pub head: Result<Head, NotAPayload>,
}

impl StateFile {
    /// Reads it to its end.
    pub fn read(snapshot: &Path) -> io::Result<StateFile> {
        let file = open_file(&snapshot.join(STATE_FILE))?;
        let (mut digest, mut chunk, mut len, mut head) =
            (CRC64.digest(), Vec::new(), 0, Head::peek(&[]));
        while (&file).take(PEEK_LEN).read_to_end(&mut chunk)? > 0 {
            head = if len == 0 { Head::peek(&chunk) } else { head };
            digest.update(&chunk);
            len += chunk.len() as u64;
            chunk.clear();
        }
        Ok(StateFile {
            len,
            crc: digest.finalize(),
            head,
        })
    }
}

/// Checks the `listed` snapshots of `directory`. One that a running node removes during the check
/// is skipped.
pub(crate) fn check_all(directory: &Path, listed: &[SnapshotMeta]) -> Vec<Finding> {
    let found = |(at, meta): (usize, &SnapshotMeta)| {
        Some(check(directory, meta, at == 0)).filter(|_| directory.join(&meta.directory).is_dir())
    };
    listed
        .iter()
        .enumerate()
        .take(MOST_CHECKED)
        .filter_map(found)
        .flatten()
        .collect()
}

/// Checks a snapshot in `directory`, the snapshot store. `is_newest`: op-conductor keeps one and
/// tries no other, so what is wrong with older ones does no harm.
pub fn check(directory: &Path, meta: &SnapshotMeta, is_newest: bool) -> Vec<Finding> {
    let name = meta.directory.as_str();
    let mut found = Vec::new();
    let bad = if is_newest {
        Severity::Error
    } else {
        Severity::Warning
    };
    let mut add =
        |id, severity, message: String| found.push(Finding::with_severity(id, severity, message));
    if name != meta.id {
        add(
            FindingId::SnapshotIdMismatch,
            bad,
            format!(
                "meta.json has the snapshot id {:?}, so Raft looks for the snapshot in a directory of that name",
                meta.id
            ),
        );
    }
    if !meta
        .id
        .starts_with(&format!("{}-{}-", meta.term, meta.index))
    {
        let message = format!(
            "the snapshot's name does not start with the term ({}) and the index ({}) in meta.json",
            meta.term, meta.index
        );
        add(FindingId::SnapshotNameMismatch, Severity::Warning, message);
    }
    if let Err(error) = meta.configuration.check() {
        add(
            FindingId::SnapshotConfigurationInvalid,
            bad,
            format!("the configuration in meta.json is invalid: {error}"),
        );
    }
    if meta.configuration_index > meta.index {
        let message = format!(
            "the snapshot's configuration index ({}) is higher than its last index ({})",
            meta.configuration_index, meta.index
        );
        add(FindingId::SnapshotConfigurationTooNew, bad, message);
    }
    let voters: Vec<&str> = meta
        .configuration
        .voters()
        .map(|server| server.address.as_str())
        .collect();
    // raft reads them in version 0 only, but always writes them. (snapshot.go, configuration.go
    // encodePeers)
    if !decode_peers(&meta.peers).is_ok_and(|peers| peers == voters) {
        let severity = if meta.version == 0 {
            bad
        } else {
            Severity::Warning
        };
        add(
            FindingId::SnapshotPeersMismatch,
            severity,
            "the Peers field in meta.json differs from the addresses of the snapshot's voters"
                .to_owned(),
        );
    }
    match StateFile::read(&directory.join(name)) {
        Err(error) => {
            add(
                FindingId::SnapshotStateUnreadable,
                bad,
                format!(
                    "Raft cannot load the snapshot, because {STATE_FILE} cannot be read: {error}"
                ),
            );
        }
        Ok(state) => check_state(meta, state, bad, &mut add),
    }
    let place = format!("{}/{name}", crate::state::dir::SNAPSHOTS_DIR);
    let placed = |finding: Finding| match finding.severity {
        Severity::Error => finding.in_file(&place).hint(ADD_AGAIN),
        _ => finding.in_file(&place),
    };
    found.into_iter().map(placed).collect()
}

fn check_state(
    meta: &SnapshotMeta,
    state: StateFile,
    bad: Severity,
    add: &mut dyn FnMut(FindingId, Severity, String),
) {
    if meta.crc != state.crc.to_be_bytes() {
        let stored = const_hex::encode(&meta.crc);
        let message = format!(
            "the checksum of {STATE_FILE} ({:016x}) differs from the one in {META_FILE} ({}), so Raft cannot load the snapshot and op-conductor does not start",
            state.crc,
            if stored.is_empty() { "none" } else { &stored }
        );
        add(FindingId::SnapshotChecksumMismatch, bad, message);
    }
    if meta.size != state.len {
        let message = format!(
            "the size of {STATE_FILE} ({} bytes) differs from the size in {META_FILE} ({} bytes)",
            state.len, meta.size
        );
        add(FindingId::SnapshotSizeMismatch, Severity::Warning, message);
    }
    if let Err(error) = state.head {
        add(
            FindingId::SnapshotNotAPayload,
            bad,
            format!(
                "op-conductor cannot restore the snapshot and does not start, because {STATE_FILE} is invalid: {error}"
            ),
        );
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::state::snapshots::list;

    const STATE: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");

    /// A snapshot as raft writes it, with `change` made to its meta.json.
    fn ids(change: impl Fn(String) -> String, state: &[u8]) -> Vec<(&'static str, Severity)> {
        let directory = tempfile::tempdir().unwrap();
        let snapshot = directory.path().join("3-77-1");
        fs::create_dir(&snapshot).unwrap();
        let crc = base64::Engine::encode(
            &base64::prelude::BASE64_STANDARD,
            CRC64.checksum(STATE).to_be_bytes(),
        );
        let meta = format!(
            r#"{{"Version":1,"ID":"3-77-1","Index":77,"Term":3,"Peers":"kalhZGRyZXNzLTA=","Configuration":{{"Servers":[{{"Suffrage":0,"ID":"a","Address":"address-0"}}]}},"ConfigurationIndex":2,"Size":{},"CRC":"{crc}"}}"#,
            STATE.len()
        );
        fs::write(snapshot.join(META_FILE), change(meta)).unwrap();
        fs::write(snapshot.join(STATE_FILE), state).unwrap();
        let listed = list(directory.path()).unwrap().listed;
        check(directory.path(), &listed[0], true)
            .iter()
            .map(|finding| (finding.id, finding.severity))
            .collect()
    }

    #[test]
    fn each_damage_has_its_finding() {
        use Severity::{Error, Warning};
        let same = |meta: String| meta;
        assert_eq!(ids(same, STATE), []);
        let mut flipped = STATE.to_vec();
        flipped[600] ^= 1;
        assert_eq!(ids(same, &flipped), [("SNAP-003", Error)]);
        assert_eq!(
            ids(same, &STATE[..100]),
            [
                ("SNAP-003", Error),
                ("SNAP-004", Warning),
                ("SNAP-010", Error)
            ]
        );
        assert_eq!(
            ids(|meta| meta.replace("\"Size\":", "\"Size\":1"), STATE),
            [("SNAP-004", Warning)]
        );
        assert_eq!(
            ids(|meta| meta.replace("3-77-1", "3-77-2"), STATE),
            [("SNAP-005", Error)]
        );
        assert_eq!(
            ids(|meta| meta.replace("\"Term\":3", "\"Term\":4"), STATE),
            [("SNAP-006", Warning)]
        );
        let nobody = |meta: String| meta.replace("\"Suffrage\":0", "\"Suffrage\":1");
        assert_eq!(
            ids(nobody, STATE),
            [("SNAP-007", Error), ("SNAP-009", Warning)]
        );
        assert_eq!(
            ids(|meta| meta.replace("Index\":2,", "Index\":78,"), STATE),
            [("SNAP-008", Error)]
        );
        assert_eq!(
            ids(|meta| meta.replace("kalh", "kalj"), STATE),
            [("SNAP-009", Warning)]
        );
        let old = |meta: String| {
            meta.replace("kalh", "kalj")
                .replace("\"Version\":1", "\"Version\":0")
        };
        assert_eq!(ids(old, STATE), [("SNAP-009", Error)]);
    }
}
