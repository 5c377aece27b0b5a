//! The progress of one entry in a swap, and the directions in which it can continue. No I/O
//! happens here.
//!
//! The *live path* is where op-conductor reads the entry. Without interference, an entry passes
//! through these states, forward or backward, and a crash leaves it in one of them:
//!
//! ```text
//!                        new/   live   old/
//! not started            new    old
//! exchanged              old    new           if the file system can exchange
//! between two renames    new           old    if it cannot
//! complete                      new    old
//! ```
//!
//! An entry that is only removed has no new version, and is either at its live path or in `old/`.
//!
//! The names alone do not show whether an exchange has happened, so the journal has a fingerprint
//! of both versions. A version in the stage changes only if a user edits it. The live version,
//! however, may have been modified by a server since the crash. Such a version must stay live: the
//! swap rolls forward if it is the new one, and rolls back if it is the old one.

use super::fingerprint::EntryFingerprint;
use super::journal::JournalEntry;

/// The fingerprints of whatever exists at each of the three locations of an entry.
#[derive(Debug)]
pub(super) struct EntryLocations {
    pub(super) in_new: Option<EntryFingerprint>,
    pub(super) live: Option<EntryFingerprint>,
    pub(super) in_old: Option<EntryFingerprint>,
}

/// Which version of an entry is at each of its three locations. `None` means that nothing is there.
#[derive(Debug)]
pub(super) struct SwapState {
    /// The version in the `new/` directory of the stage.
    pub(super) in_new: Option<VersionMatch>,
    /// The version at the live path.
    pub(super) live: Option<VersionMatch>,
    /// The version in the `old/` directory of the stage.
    pub(super) in_old: Option<VersionMatch>,
    /// Whether the entry existed before the replacement.
    has_old_version: bool,
    /// Whether the entry has no new version.
    is_removal: bool,
}

/// The result of comparing a file or directory with the two fingerprints in the journal.
///
/// An empty directory can be both versions at once, and then the difference does not matter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct VersionMatch {
    /// Whether it is the new version, possibly modified.
    is_new: bool,
    /// Whether it is the old version, possibly modified.
    is_old: bool,
    /// Whether nothing was added, removed or written since the commit point.
    pub(super) is_unchanged: bool,
}

/// The occupant of the live path of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Occupant {
    Vacant,
    Old,
    New,
    /// Something that cannot be identified as either version.
    Foreign,
}

impl VersionMatch {
    /// Identifies `actual` as a version of `entry`: by content if that is unambiguous, and
    /// otherwise by inode.
    fn new(entry: &JournalEntry, actual: &EntryFingerprint) -> VersionMatch {
        let has_new_content = entry
            .new
            .as_ref()
            .is_some_and(|new| actual.matches_content(new));
        let has_old_content = entry
            .old
            .as_ref()
            .is_some_and(|old| actual.matches_content(old));
        let has_new_inode = entry
            .new
            .as_ref()
            .is_some_and(|new| new.inode == actual.inode);
        let has_old_inode = entry
            .old
            .as_ref()
            .is_some_and(|old| old.inode == actual.inode);
        let is_unchanged = has_new_content || has_old_content;

        if has_new_content != has_old_content {
            return VersionMatch {
                is_new: has_new_content,
                is_old: has_old_content,
                is_unchanged,
            };
        }
        if has_new_inode || has_old_inode {
            return VersionMatch {
                is_new: has_new_inode,
                is_old: !has_new_inode,
                is_unchanged,
            };
        }
        // In a copy of the volume the inodes do not help. Content that matches both versions is
        // accepted only if it has no regular files, because then the versions are interchangeable.
        let is_both = is_unchanged && actual.written_ns.is_none();
        VersionMatch {
            is_new: is_both,
            is_old: is_both,
            is_unchanged,
        }
    }
}

impl SwapState {
    /// Identifies the versions of `entry` that were found at its `locations`.
    pub(super) fn new(entry: &JournalEntry, locations: EntryLocations) -> SwapState {
        SwapState {
            in_new: locations
                .in_new
                .map(|actual| VersionMatch::new(entry, &actual)),
            live: locations
                .live
                .map(|actual| VersionMatch::new(entry, &actual)),
            in_old: locations
                .in_old
                .map(|actual| VersionMatch::new(entry, &actual)),
            has_old_version: entry.old.is_some(),
            is_removal: entry.is_removal(),
        }
    }

    /// Returns what occupies the live path. A version that is also in the stage counts as foreign,
    /// because the swap never duplicates a version.
    pub(super) fn occupant(&self) -> Occupant {
        let Some(live) = self.live else {
            return Occupant::Vacant;
        };
        if live.is_new && !self.is_new_staged() {
            Occupant::New
        } else if live.is_old && !self.is_exchanged() && self.in_old.is_none() {
            Occupant::Old
        } else {
            Occupant::Foreign
        }
    }

    /// Returns whether the new version is still in `new/`.
    fn is_new_staged(&self) -> bool {
        self.in_new.is_some_and(|version| version.is_new)
    }

    /// Returns whether an exchange has left the old version in `new/`.
    pub(super) fn is_exchanged(&self) -> bool {
        self.in_new
            .is_some_and(|version| version.is_old && !version.is_new)
    }

    /// Returns whether the new version is live, or can be made live without displacing newer data.
    pub(super) fn can_roll_forward(&self) -> bool {
        if self.is_removal {
            // Once the old version has been moved, anything at the live path is newer and stays.
            let is_removed = self.in_old.is_some() || self.live.is_none();
            return is_removed || is_intact(self.live);
        }

        let is_new_ready = self.is_new_staged() && is_intact(self.in_new);
        match self.occupant() {
            // Whatever is left in `new/` still has to move to `old/`, so that name must be free.
            Occupant::New => self.in_new.is_none() || self.in_old.is_none(),
            Occupant::Vacant => is_new_ready,
            // If a server has modified the old version, it has data that the new version lacks.
            Occupant::Old => is_new_ready && is_intact(self.live),
            Occupant::Foreign => false,
        }
    }

    /// Returns whether the old version is live, or can be made live without displacing newer data.
    /// For an entry that did not exist before, returns whether the new version can be withdrawn.
    pub(super) fn can_roll_back(&self) -> bool {
        if self.is_removal {
            return match self.in_old {
                Some(old) => old.is_unchanged && self.live.is_none(),
                None => self.live.is_some(),
            };
        }

        // If a server may have modified the new version, it has data that the old version lacks.
        let may_new_be_live =
            !self.is_new_staged() && matches!(self.occupant(), Occupant::New | Occupant::Foreign);
        if may_new_be_live && !is_intact(self.live) {
            return false;
        }

        if self.is_exchanged() {
            return self.in_old.is_none() && is_intact(self.in_new);
        }
        if self.in_old.is_some() {
            return is_intact(self.in_old);
        }
        match self.occupant() {
            Occupant::Old => true,
            Occupant::New | Occupant::Vacant => !self.has_old_version,
            // A foreign entry can stay only if it is certainly not the new version.
            Occupant::Foreign => self.is_new_staged(),
        }
    }
}

/// Returns whether a location holds a version that is unchanged since the commit point.
fn is_intact(version: Option<VersionMatch>) -> bool {
    version.is_some_and(|version| version.is_unchanged)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The directions in which a swap can continue.
    #[derive(Debug, PartialEq, Eq)]
    enum Allowed {
        Forward,
        Back,
        Either,
        Neither,
    }

    /// Returns the fingerprint for a symbol: `n` is the new version and `o` the old one, in upper
    /// case if modified. `f` is a foreign entry, and `-` is nothing.
    fn fingerprint(symbol: char) -> Option<EntryFingerprint> {
        let (inode, written_ns) = match symbol {
            'n' => (1, 10),
            'N' => (1, 11),
            'o' => (2, 20),
            'O' => (2, 21),
            'f' => (3, 30),
            _ => return None,
        };
        Some(EntryFingerprint {
            inode,
            file_count: 2,
            total_len: 3,
            written_ns: Some(written_ns),
        })
    }

    /// Evaluates a layout of three symbols: the content of `new/`, the live path, and `old/`.
    fn allowed_directions(entry: &JournalEntry, layout: &str) -> Allowed {
        let symbols: Vec<char> = layout.chars().collect();
        let locations = EntryLocations {
            in_new: fingerprint(symbols[0]),
            live: fingerprint(symbols[1]),
            in_old: fingerprint(symbols[2]),
        };
        let state = SwapState::new(entry, locations);
        match (state.can_roll_forward(), state.can_roll_back()) {
            (true, true) => Allowed::Either,
            (true, false) => Allowed::Forward,
            (false, true) => Allowed::Back,
            (false, false) => Allowed::Neither,
        }
    }

    #[test]
    fn locations_of_versions_determine_allowed_directions() {
        let entry = JournalEntry {
            name: "a".to_owned(),
            new: fingerprint('n'),
            old: fingerprint('o'),
        };
        for (layout, expected) in [
            // These states occur without interference.
            ("no-", Allowed::Either),
            ("on-", Allowed::Either),
            ("n-o", Allowed::Either),
            ("-no", Allowed::Either),
            // A modified or missing version cannot be moved to the live path.
            ("No-", Allowed::Back),
            ("-o-", Allowed::Back),
            ("fo-", Allowed::Back),
            ("-n-", Allowed::Forward),
            ("On-", Allowed::Forward),
            ("-nO", Allowed::Forward),
            // A live version that was modified stays live.
            ("nO-", Allowed::Back),
            ("-No", Allowed::Forward),
            // A foreign entry occupies the live path.
            ("nf-", Allowed::Back),
            ("of-", Allowed::Neither),
            ("-f-", Allowed::Neither),
            ("-fo", Allowed::Neither),
            // The old version was modified, although a copy of it is in `old/`.
            ("-Oo", Allowed::Neither),
        ] {
            assert_eq!(allowed_directions(&entry, layout), expected, "{layout}");
        }
    }

    #[test]
    fn removal_neither_moves_nor_overwrites_modified_entry() {
        let entry = JournalEntry {
            name: "a".to_owned(),
            new: None,
            old: fingerprint('o'),
        };
        for (layout, expected) in [
            ("-o-", Allowed::Either),
            ("--o", Allowed::Either),
            ("-O-", Allowed::Back),
            ("-f-", Allowed::Back),
            ("-fo", Allowed::Forward),
            ("--O", Allowed::Forward),
            ("---", Allowed::Forward),
        ] {
            assert_eq!(allowed_directions(&entry, layout), expected, "{layout}");
        }
    }
}
