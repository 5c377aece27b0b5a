//! Checks whether Raft and op-conductor can load a snapshot.

use std::io::{self, Read};
use std::path::Path;

use super::PEEK_LEN;
use super::block::has_newer_layout;
use super::content::Content;
use crate::durable::{Presence, open_file, presence};
use crate::payload::{Head, NotAPayload, newer_format_warning};
use crate::raft::codec::decode_peers;
use crate::raft::{CRC64, META_FILE, SNAPSHOTS_DIR, STATE_FILE, SnapshotMeta};
use crate::report::{Finding, FindingId, Severity};
use crate::state::corruption::REJOIN_HINT;

/// Only this many of the newest snapshots are checked. op-conductor normally keeps one.
pub(in crate::state) const MAX_CHECKED_SNAPSHOTS: usize = 100;

/// The measured properties of a snapshot's state.bin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StateFile {
    /// The file length in bytes.
    pub len: u64,
    /// The CRC-64 of the content.
    pub crc: u64,
    /// The block that the file holds.
    pub head: Result<Head, NotAPayload>,
}

impl StateFile {
    /// Reads the complete state.bin in the directory `snapshot`.
    pub fn read(snapshot: &Path) -> io::Result<StateFile> {
        let file = open_file(&snapshot.join(STATE_FILE))?;
        let mut digest = CRC64.digest();
        let mut len = 0;
        let mut head = Head::peek(&[]);

        let mut chunk = Vec::new();
        while (&file).take(PEEK_LEN).read_to_end(&mut chunk)? > 0 {
            if len == 0 {
                head = Head::peek(&chunk);
            }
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

/// Checks the `listed` snapshots of `directory`, which are sorted newest first. A snapshot whose
/// directory is gone after the check is skipped, because a running server has replaced it.
pub(crate) fn check_all(directory: &Path, listed: &[SnapshotMeta]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (position, meta) in listed.iter().take(MAX_CHECKED_SNAPSHOTS).enumerate() {
        let snapshot_findings = check(directory, meta, position == 0);
        if !matches!(
            presence(&directory.join(&meta.directory)),
            Ok(Presence::Absent)
        ) {
            findings.extend(snapshot_findings);
        }
    }
    findings
}

/// Checks one snapshot in the snapshots directory `directory`.
///
/// op-conductor loads only the newest snapshot, so defects are errors only if `is_newest` is set.
pub fn check(directory: &Path, meta: &SnapshotMeta, is_newest: bool) -> Vec<Finding> {
    let load_severity = if is_newest {
        Severity::Error
    } else {
        Severity::Warning
    };
    let mut checker = SnapshotChecker {
        meta,
        is_newest,
        load_severity,
        findings: Vec::new(),
    };
    checker.check_name();
    checker.check_configuration();
    checker.check_peers();
    checker.check_state_file(directory);
    checker.findings
}

/// Collects the findings about one snapshot.
struct SnapshotChecker<'a> {
    meta: &'a SnapshotMeta,
    is_newest: bool,
    /// The severity of a defect that prevents loading this snapshot.
    load_severity: Severity,
    findings: Vec<Finding>,
}

impl SnapshotChecker<'_> {
    /// Checks that the snapshot id equals the directory name and starts with the term and index.
    fn check_name(&mut self) {
        let SnapshotMeta {
            id,
            directory,
            term,
            index,
            ..
        } = self.meta;
        if directory != id {
            let message = format!(
                "meta.json has the snapshot id {id:?}, so Raft looks for the snapshot in a \
                 directory of that name"
            );
            self.report(FindingId::SnapshotIdMismatch, self.load_severity, message);
        }
        if !id.starts_with(&format!("{term}-{index}-")) {
            let message = format!(
                "the snapshot's name does not start with the term ({term}) and the index \
                 ({index}) in meta.json"
            );
            self.report(FindingId::SnapshotNameMismatch, Severity::Warning, message);
        }
    }

    /// Checks that the configuration is valid and is not newer than the snapshot.
    fn check_configuration(&mut self) {
        let meta = self.meta;
        if let Err(error) = meta.configuration.check() {
            let message = format!("the configuration in meta.json is invalid: {error}");
            self.report(
                FindingId::SnapshotConfigurationInvalid,
                self.load_severity,
                message,
            );
        }
        if meta.configuration_index > meta.index {
            let message = format!(
                "the snapshot's configuration index ({}) is higher than its last index ({})",
                meta.configuration_index, meta.index
            );
            self.report(
                FindingId::SnapshotConfigurationTooNew,
                self.load_severity,
                message,
            );
        }
    }

    /// Checks that the legacy `Peers` field lists the addresses of the voters.
    fn check_peers(&mut self) {
        let meta = self.meta;
        let voters: Vec<&str> = meta
            .configuration
            .voters()
            .map(|server| server.address.as_str())
            .collect();
        if decode_peers(&meta.peers).is_ok_and(|peers| peers == voters) {
            return;
        }
        // Raft always writes the field, but reads it only in version 0. (snapshot.go,
        // configuration.go encodePeers)
        let severity = if meta.version == 0 {
            self.load_severity
        } else {
            Severity::Warning
        };
        let message =
            "the Peers field in meta.json differs from the addresses of the snapshot's voters";
        self.report(
            FindingId::SnapshotPeersMismatch,
            severity,
            message.to_owned(),
        );
    }

    /// Checks that state.bin has the checksum and size in meta.json, and reports its content.
    fn check_state_file(&mut self, directory: &Path) {
        let meta = self.meta;
        let snapshot = directory.join(&meta.directory);
        let files = StateFile::read(&snapshot).and_then(|state| {
            let content = Content::read(&snapshot, meta)?;
            Ok((state, content, has_newer_layout(&snapshot)?))
        });
        let (state, content, has_newer_layout) = match files {
            Ok(files) => files,
            Err(error) => {
                let message = format!(
                    "Raft cannot load the snapshot, because {STATE_FILE} cannot be read: {error}"
                );
                self.report(
                    FindingId::SnapshotStateUnreadable,
                    self.load_severity,
                    message,
                );
                return;
            }
        };

        let has_checksum = meta.crc == state.crc.to_be_bytes();
        if !has_checksum {
            let stored = const_hex::encode(&meta.crc);
            let message = format!(
                "the checksum of {STATE_FILE} ({:016x}) differs from the one in {META_FILE} ({}), \
                 so Raft cannot load the snapshot and op-conductor does not start",
                state.crc,
                if stored.is_empty() { "none" } else { &stored }
            );
            self.report(
                FindingId::SnapshotChecksumMismatch,
                self.load_severity,
                message,
            );
        }
        if meta.size != state.len {
            let message = format!(
                "the size of {STATE_FILE} ({} bytes) differs from the size in {META_FILE} ({} \
                 bytes)",
                state.len, meta.size
            );
            self.report(FindingId::SnapshotSizeMismatch, Severity::Warning, message);
        }
        if let Content::Corrupt(error) = content {
            let message = format!(
                "op-conductor cannot restore the snapshot and does not start, because {STATE_FILE} \
                 is invalid: {error}"
            );
            self.report(FindingId::SnapshotNotAPayload, self.load_severity, message);
        }
        // A wrong block hash is reported together with those in the log.
        if has_newer_layout && has_checksum {
            self.findings.push(newer_format_warning());
        }
        if self.is_newest {
            self.findings.extend(content.warning());
        }
    }

    /// Adds a finding that is located in this snapshot. Errors get the advice to re-add the server.
    fn report(&mut self, id: FindingId, severity: Severity, message: String) {
        let location = format!("{SNAPSHOTS_DIR}/{}", self.meta.directory);
        let mut finding = Finding::with_severity(id, severity, message).in_file(&location);
        if severity == Severity::Error {
            finding = finding.hint(REJOIN_HINT);
        }
        self.findings.push(finding);
    }
}

#[cfg(test)]
mod tests {
    use std::convert::identity;
    use std::fs;

    use super::*;
    use crate::report::Severity::{Error, Warning};
    use crate::state::snapshots::list;

    const STATE: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");

    /// Writes a snapshot as Raft does, applies `edit_meta` to its meta.json, and returns the id and
    /// severity of each finding.
    fn check_snapshot(
        edit_meta: impl Fn(String) -> String,
        state: &[u8],
    ) -> Vec<(&'static str, Severity)> {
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
        fs::write(snapshot.join(META_FILE), edit_meta(meta)).unwrap();
        fs::write(snapshot.join(STATE_FILE), state).unwrap();
        let listed = list(directory.path()).unwrap().listed;
        check(directory.path(), &listed[0], true)
            .iter()
            .map(|finding| (finding.id, finding.severity))
            .collect()
    }

    #[test]
    fn each_defect_of_the_state_file_is_reported() {
        assert_eq!(check_snapshot(identity, STATE), []);

        let mut flipped = STATE.to_vec();
        flipped[600] ^= 1;
        assert_eq!(check_snapshot(identity, &flipped), [("SNAP-003", Error)]);
        assert_eq!(
            check_snapshot(identity, &STATE[..100]),
            [
                ("SNAP-003", Error),
                ("SNAP-004", Warning),
                ("SNAP-010", Error)
            ]
        );
    }

    fn check_edited_meta(from: &str, to: &str) -> Vec<(&'static str, Severity)> {
        check_snapshot(|meta| meta.replace(from, to), STATE)
    }

    #[test]
    fn each_defect_of_the_meta_file_is_reported() {
        assert_eq!(
            check_edited_meta("\"Size\":", "\"Size\":1"),
            [("SNAP-004", Warning)]
        );
        assert_eq!(check_edited_meta("3-77-1", "3-77-2"), [("SNAP-005", Error)]);
        assert_eq!(
            check_edited_meta("\"Term\":3", "\"Term\":4"),
            [("SNAP-006", Warning)]
        );
        assert_eq!(
            check_edited_meta("\"Suffrage\":0", "\"Suffrage\":1"),
            [("SNAP-007", Error), ("SNAP-009", Warning)]
        );
        assert_eq!(
            check_edited_meta("Index\":2,", "Index\":78,"),
            [("SNAP-008", Error)]
        );
        assert_eq!(check_edited_meta("kalh", "kalj"), [("SNAP-009", Warning)]);
    }

    #[test]
    fn wrong_peers_are_an_error_in_version_0() {
        let findings = check_snapshot(
            |meta| {
                meta.replace("kalh", "kalj")
                    .replace("\"Version\":1", "\"Version\":0")
            },
            STATE,
        );
        assert_eq!(findings, [("SNAP-009", Error)]);
    }
}
