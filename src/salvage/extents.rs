//! The entry that counts for each index, in as few numbers as possible: a piece is neighbours of
//! one term from one leaf.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::bolt::PageId;
use crate::raft::{Index, Term};

/// Origin of an entry, the least certain first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// A page that no state leads to.
    LostPages,
    /// The state of the transaction before the last.
    StateBefore,
    /// The state of the last transaction.
    LastState,
}

/// Neighbouring entries of one term, from one leaf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Piece {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) term: Term,
    /// Term of the entry before the first, if the leaf has that too.
    pub(super) follows: Option<Term>,
    pub(super) origin: Origin,
    pub(super) page: PageId,
}

impl Piece {
    /// The entries `first..=last` of it.
    fn part(&self, first: u64, last: u64) -> Piece {
        let follows = if first == self.first {
            self.follows
        } else {
            Some(self.term)
        };
        Piece {
            first,
            last,
            follows,
            ..*self
        }
    }

    /// Whether a log can continue with this after `before`.
    fn can_follow(&self, before: &Piece) -> bool {
        before.last.checked_add(1) == Some(self.first)
            && before.term <= self.term
            && self.follows.is_none_or(|term| term == before.term)
    }
}

/// Splits the entries of a leaf, which ascend, into pieces.
pub(super) fn split(entries: &[(Index, Term)], origin: Origin, page: PageId) -> Vec<Piece> {
    let mut pieces: Vec<Piece> = Vec::new();
    let mut before: Option<(Index, Term)> = None;
    for (at, (index, term)) in entries.iter().copied().enumerate() {
        let next = entries
            .get(at + 1)
            .filter(|next| next.0.0.checked_sub(1) == Some(index.0));
        let neighbour = before.filter(|before| before.0.0.checked_add(1) == Some(index.0));
        if is_wrong(neighbour.map(|it| it.1), term, next.map(|it| it.1)) {
            continue;
        }
        before = Some((index, term));
        match pieces.last_mut() {
            Some(piece) if neighbour.is_some() && piece.term == term => piece.last = index.0,
            _ => {
                let follows = neighbour.map(|it| it.1);
                pieces.push(Piece {
                    first: index.0,
                    last: index.0,
                    term,
                    follows,
                    origin,
                    page,
                });
            }
        }
    }
    pieces
}

/// Whether a term can't be right between two that can.
fn is_wrong(before: Option<Term>, term: Term, next: Option<Term>) -> bool {
    let (Some(before), Some(next)) = (before, next) else {
        return false;
    };
    before <= next && !(before..=next).contains(&term)
}

/// The best piece for each index.
#[derive(Debug)]
pub(super) struct Pieces {
    pieces: BTreeMap<u64, Piece>,
    is_sound: bool,
}

impl Pieces {
    /// None yet. `is_sound`: the last state is, and goes before all that no state leads to.
    pub(super) fn new(is_sound: bool) -> Pieces {
        Pieces {
            pieces: BTreeMap::new(),
            is_sound,
        }
    }

    /// The higher term is the newer entry. Only what no state leads to may have a higher one, and
    /// have been removed.
    fn rank(&self, piece: &Piece) -> (bool, Term, Origin) {
        (
            self.is_sound && piece.origin != Origin::LostPages,
            piece.term,
            piece.origin,
        )
    }

    /// The piece that has `index`.
    pub(super) fn at(&self, index: u64) -> Option<&Piece> {
        self.pieces
            .range(..=index)
            .next_back()
            .map(|(_, piece)| piece)
            .filter(|piece| piece.last >= index)
    }

    /// Adds a piece where no better one is.
    pub(super) fn add(&mut self, new: Piece) {
        let others = self.pieces.range(..=new.last).rev().map(|(_, old)| *old);
        let mut others: Vec<Piece> = others.take_while(|old| old.last >= new.first).collect();
        others.reverse();
        // What is left of the new one, from here on.
        let mut from = Some(new.first);
        for old in others {
            if self.rank(&old) >= self.rank(&new) {
                if let Some(from) = from.filter(|from| *from < old.first) {
                    self.insert(new.part(from, old.first - 1));
                }
                from = old.last.checked_add(1).filter(|from| *from <= new.last);
                continue;
            }
            self.pieces.remove(&old.first);
            if old.first < new.first {
                self.insert(old.part(old.first, new.first - 1));
            }
            if old.last > new.last {
                self.insert(old.part(new.last + 1, old.last));
            }
        }
        if let Some(from) = from {
            self.insert(new.part(from, new.last));
        }
    }

    fn insert(&mut self, piece: Piece) {
        self.pieces.insert(piece.first, piece);
    }

    /// Runs that a log could consist of: no index is missing, and no term goes back.
    pub(super) fn runs(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        let mut before: Option<&Piece> = None;
        for piece in self.pieces.values() {
            match runs.last_mut() {
                Some(run) if before.is_some_and(|before| piece.can_follow(before)) => {
                    run.extend(piece)
                }
                _ => runs.push(Run::new(piece)),
            }
            before = Some(piece);
        }
        runs
    }

    /// The pieces of `first..=last`, cut to that.
    pub(super) fn within(&self, first: u64, last: u64) -> impl Iterator<Item = Piece> {
        let overlaps = self
            .pieces
            .range(..=last)
            .map(|(_, piece)| *piece)
            .filter(move |piece| piece.last >= first);
        overlaps.map(move |piece| piece.part(piece.first.max(first), piece.last.min(last)))
    }
}

/// Entries that a log could have, one after the other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) last_term: Term,
    /// The most certain place that a part of it comes from.
    pub(super) best: Origin,
}

impl Run {
    fn new(piece: &Piece) -> Run {
        Run {
            first: piece.first,
            last: piece.last,
            last_term: piece.term,
            best: piece.origin,
        }
    }

    fn extend(&mut self, piece: &Piece) {
        (self.last, self.last_term, self.best) =
            (piece.last, piece.term, self.best.max(piece.origin));
    }
}

#[cfg(test)]
mod tests {
    use Origin::{LastState, LostPages, StateBefore};

    use super::*;

    fn piece(first: u64, last: u64, term: u64, origin: Origin) -> Piece {
        Piece {
            first,
            last,
            term: Term(term),
            follows: None,
            origin,
            page: PageId(term),
        }
    }

    /// First, last and term of what is left.
    fn left(pieces: &[Piece]) -> Vec<(u64, u64, u64)> {
        let mut all = Pieces::new(true);
        pieces.iter().for_each(|piece| all.add(*piece));
        all.within(0, u64::MAX)
            .map(|piece| (piece.first, piece.last, piece.term.0))
            .collect()
    }

    #[test]
    fn the_better_piece_counts_in_any_order_of_arrival() {
        let (state, lost) = (piece(5, 9, 2, LastState), piece(1, 20, 3, LostPages));
        let expected = [(1, 4, 3), (5, 9, 2), (10, 20, 3)];
        assert_eq!(left(&[state, lost]), expected);
        assert_eq!(left(&[lost, state]), expected);
        let newer = piece(8, 12, 4, LostPages);
        assert_eq!(
            left(&[lost, newer, state]),
            [(1, 4, 3), (5, 9, 2), (10, 12, 4), (13, 20, 3)]
        );
        // Two states that follow each other never have two terms at one index, so the lower one is
        // of an older page.
        assert_eq!(
            left(&[piece(5, 9, 2, LastState), piece(7, 8, 3, StateBefore)]),
            [(5, 6, 2), (7, 8, 3), (9, 9, 2)]
        );
    }

    #[test]
    fn a_run_ends_where_no_log_could_go_on() {
        let runs = |pieces: &[Piece]| {
            let mut all = Pieces::new(true);
            pieces.iter().for_each(|piece| all.add(*piece));
            all.runs()
                .iter()
                .map(|run| (run.first, run.last))
                .collect::<Vec<_>>()
        };
        let one = piece(1, 4, 2, LostPages);
        assert_eq!(runs(&[one, piece(5, 9, 2, LostPages)]), [(1, 9)]);
        assert_eq!(runs(&[one, piece(6, 9, 2, LostPages)]), [(1, 4), (6, 9)]);
        assert_eq!(runs(&[one, piece(5, 9, 1, LostPages)]), [(1, 4), (5, 9)]);
        let of_another_log = Piece {
            follows: Some(Term(3)),
            ..piece(5, 9, 3, LostPages)
        };
        assert_eq!(runs(&[one, of_another_log]), [(1, 4), (5, 9)]);
    }

    #[test]
    fn a_term_between_two_that_agree_is_left_out_if_it_does_not_fit() {
        let entries = [(1, 2), (2, 2), (3, 1026), (4, 2), (5, 3), (7, 3)]
            .map(|(index, term)| (Index(index), Term(term)));
        let pieces = split(&entries, LostPages, PageId(9));
        let found: Vec<_> = pieces
            .iter()
            .map(|piece| (piece.first, piece.last, piece.follows))
            .collect();
        assert_eq!(
            found,
            [
                (1, 2, None),
                (4, 4, None),
                (5, 5, Some(Term(2))),
                (7, 7, None)
            ]
        );
    }
}
