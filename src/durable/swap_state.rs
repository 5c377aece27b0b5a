//! Places of an entry's new and old version, whatever has happened since the replacement was
//! decided.
//!
//! Without interference an entry goes through these states, forward or back:
//!
//! ```text
//!                        new/   place   old/
//! not begun              new    old
//! exchanged              old    new            where the file system can exchange
//! between two renames    new            old    where it can't
//! done                          new     old
//! ```
//!
//! An entry that is only removed has no new version: it is either in its place or in `old/`.
//!
//! A node may have run on what is in its place since. Then that stays: the replacement is finished
//! if it is the new one, and undone if it is the old one.
//!
//! The names alone don't say whether something was exchanged, so the journal has an [`Identity`] of
//! both. What is in the stage is what it was, unless somebody changed it by hand; what is in the
//! place may have been used since.

use super::fingerprint::Identity;
use super::journal::Entry;

/// Content of each of the three places where an entry may be.
#[derive(Debug)]
pub(super) struct Whereabouts {
    /// In `new/`.
    pub(super) staged: Option<Seen>,
    /// In the place where op-conductor looks for it.
    pub(super) place: Option<Seen>,
    /// In `old/`.
    pub(super) kept: Option<Seen>,
    /// Whether something was there before.
    had_old: bool,
    /// Whether the entry is only removed.
    is_removal: bool,
}

/// The version of an entry that something is recognized as.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Seen {
    /// The new one, or what was made of it.
    is_new: bool,
    /// The old one, or what was made of it. An empty directory can be both: then it makes no
    /// difference.
    is_old: bool,
    /// Nothing was added, removed or written since.
    pub(super) is_unchanged: bool,
}

/// Holder of the place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Holder {
    Nobody,
    Old,
    New,
    /// An entry that is neither, as far as that can be seen.
    Other,
}

impl Seen {
    pub(super) fn new(entry: &Entry, found: &Identity) -> Seen {
        let has_new = entry
            .new
            .as_ref()
            .is_some_and(|new| found.has_contents_of(new));
        let has_old = entry
            .old
            .as_ref()
            .is_some_and(|old| found.has_contents_of(old));
        let (is_new, is_old) = match (has_new, has_old) {
            (true, false) | (false, true) => (has_new, has_old),
            // Both or neither: the inode decides, unless this is a copy.
            _ if entry
                .new
                .as_ref()
                .is_some_and(|new| new.inode == found.inode) =>
            {
                (true, false)
            }
            _ if entry
                .old
                .as_ref()
                .is_some_and(|old| old.inode == found.inode) =>
            {
                (false, true)
            }
            _ => (
                has_new && found.written_ns.is_none(),
                has_old && found.written_ns.is_none(),
            ),
        };
        Seen {
            is_new,
            is_old,
            is_unchanged: has_new || has_old,
        }
    }
}

impl Whereabouts {
    pub(super) fn new(entry: &Entry, [staged, place, kept]: [Option<Identity>; 3]) -> Whereabouts {
        let seen = |found: Option<Identity>| found.map(|found| Seen::new(entry, &found));
        Whereabouts {
            staged: seen(staged),
            place: seen(place),
            kept: seen(kept),
            had_old: entry.old.is_some(),
            is_removal: entry.new.is_none(),
        }
    }

    /// Holder of the place.
    pub(super) fn holder(&self) -> Holder {
        match self.place {
            None => Holder::Nobody,
            Some(place) if place.is_new && !self.is_staged() => Holder::New,
            Some(place) if place.is_old && !self.is_exchanged() && self.kept.is_none() => {
                Holder::Old
            }
            Some(_) => Holder::Other,
        }
    }

    /// Whether the new one is still in `new/`.
    fn is_staged(&self) -> bool {
        self.staged.is_some_and(|staged| staged.is_new)
    }

    /// Whether the old one is in `new/`, by an exchange.
    pub(super) fn is_exchanged(&self) -> bool {
        self.staged
            .is_some_and(|staged| staged.is_old && !staged.is_new)
    }

    /// Whether the new one is in its place, or can be moved there.
    pub(super) fn can_finish(&self) -> bool {
        if self.is_removal {
            // Once the old entry has been moved, anything in its place was created later and stays.
            let is_removed = self.kept.is_some() || self.place.is_none();
            return is_removed || is_whole(self.place);
        }
        match self.holder() {
            Holder::New => self.staged.is_none() || self.kept.is_none(),
            Holder::Nobody => self.is_staged() && is_whole(self.staged),
            // What was used since has more than the new one was made from.
            Holder::Old => self.is_staged() && is_whole(self.staged) && is_whole(self.place),
            Holder::Other => false,
        }
    }

    /// Whether the old one is in its place, or can be moved there; where there was none, whether
    /// the new one isn't in it.
    pub(super) fn can_undo(&self) -> bool {
        if self.is_removal {
            return match self.kept {
                Some(kept) => kept.is_unchanged && self.place.is_none(),
                None => self.place.is_some(),
            };
        }
        // The new one, used since, or what can't be told from it: the old one has less.
        let may_be_new = !self.is_staged() && matches!(self.holder(), Holder::New | Holder::Other);
        if may_be_new && !is_whole(self.place) {
            return false;
        }
        match (self.is_exchanged(), self.kept) {
            (true, Some(_)) => false,
            (true, None) => is_whole(self.staged),
            (false, Some(_)) => is_whole(self.kept),
            (false, None) => match self.holder() {
                Holder::Old => true,
                Holder::New | Holder::Nobody => !self.had_old,
                // What somebody put there stays, unless it may be the new one.
                Holder::Other => self.is_staged(),
            },
        }
    }
}

fn is_whole(seen: Option<Seen>) -> bool {
    seen.is_some_and(|seen| seen.is_unchanged)
}

#[cfg(test)]
mod tests {
    use super::super::fingerprint::Identity;
    use super::*;

    /// `n` is the new one and `o` the old one, as capitals when they were changed since; `f` is
    /// something else.
    fn identity(letter: char) -> Option<Identity> {
        let written = |inode, written_ns| Identity {
            inode,
            file_count: 2,
            total_len: 3,
            written_ns: Some(written_ns),
        };
        match letter {
            'n' => Some(written(1, 10)),
            'N' => Some(written(1, 11)),
            'o' => Some(written(2, 20)),
            'O' => Some(written(2, 21)),
            'f' => Some(written(3, 30)),
            _ => None,
        }
    }

    #[test]
    fn where_things_are_says_which_ways_are_open() {
        let (finish, undo, either, neither) =
            ((true, false), (false, true), (true, true), (false, false));
        let entry = Entry {
            name: "a".to_owned(),
            new: identity('n'),
            old: identity('o'),
        };
        // In `new/`, in its place, in `old/`.
        for (places, expected) in [
            // Without interference.
            ("no-", either),
            ("on-", either),
            ("n-o", either),
            ("-no", either),
            // What isn't whole or isn't there can't be moved in.
            ("No-", undo),
            ("-o-", undo),
            ("fo-", undo),
            ("-n-", finish),
            ("On-", finish),
            ("-nO", finish),
            // What was used since stays.
            ("nO-", undo),
            ("-No", finish),
            // Somebody put something else in its place.
            ("nf-", undo),
            ("of-", neither),
            ("-f-", neither),
            ("-fo", neither),
            // The old one was used, though there is a copy of it.
            ("-Oo", neither),
        ] {
            let identities: Vec<_> = places.chars().map(identity).collect();
            let found = Whereabouts::new(&entry, identities.try_into().unwrap());
            assert_eq!((found.can_finish(), found.can_undo()), expected, "{places}");
        }
    }

    #[test]
    fn a_removal_neither_moves_nor_overwrites_an_entry_that_was_used_since() {
        let entry = Entry {
            name: "a".to_owned(),
            new: None,
            old: identity('o'),
        };
        // In its place, in `old/`, whether it can be finished, whether it can be undone.
        for (place, kept, can_finish, can_undo) in [
            ('o', '-', true, true),
            ('-', 'o', true, true),
            ('O', '-', false, true),
            ('f', '-', false, true),
            ('f', 'o', true, false),
            ('-', 'O', true, false),
            ('-', '-', true, false),
        ] {
            let found = Whereabouts::new(&entry, [None, identity(place), identity(kept)]);
            assert_eq!(
                (found.can_finish(), found.can_undo()),
                (can_finish, can_undo),
                "{place}{kept}"
            );
        }
    }
}
