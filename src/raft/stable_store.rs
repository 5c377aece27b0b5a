//! The keys that raft must not forget: its term, and whom it voted for.

use serde::{Deserialize, Serialize};

use super::error::Error;
use super::log::{Index, Term};
use super::log_checker::LAST_NUMBER;
use crate::report::{Finding, FindingId, Severity};

/// The highest term the node has seen. (hashicorp/raft raft.go keyCurrentTerm)
pub const CURRENT_TERM: &str = "CurrentTerm";
/// The term of the last vote. (hashicorp/raft raft.go keyLastVoteTerm)
pub const LAST_VOTE_TERM: &str = "LastVoteTerm";
/// The *address* of the candidate that got it. (hashicorp/raft raft.go keyLastVoteCand,
/// persistVote)
pub const LAST_VOTE_CAND: &str = "LastVoteCand";

/// Content of the bucket `conf` of raft-stable.db.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StableState {
    /// None is 0 for raft.
    pub current_term: Option<Term>,
    /// Voting writes it before the candidate, in a transaction of its own.
    pub last_vote_term: Option<Term>,
    /// Text of an address. A live node writes the resolved one, so it need not be that of the
    /// configuration.
    pub last_vote_cand: Option<Vec<u8>>,
    /// Keys that raft up to 1.8.0 doesn't have.
    pub other: Vec<(Vec<u8>, Vec<u8>)>,
}

/// A vote: a server gives one in each term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// In which term.
    pub term: Term,
    /// Address of the candidate.
    pub candidate: String,
}

impl StableState {
    /// Takes one pair of the bucket.
    ///
    /// # Errors
    /// Fails if a term has not 8 bytes: raft-boltdb panics on less, and would cut more off.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        if key == CURRENT_TERM.as_bytes() {
            self.current_term = Some(term(CURRENT_TERM, value)?);
        } else if key == LAST_VOTE_TERM.as_bytes() {
            self.last_vote_term = Some(term(LAST_VOTE_TERM, value)?);
        } else if key == LAST_VOTE_CAND.as_bytes() {
            self.last_vote_cand = Some(value.to_vec());
        } else {
            self.other.push((key.to_vec(), value.to_vec()));
        }
        Ok(())
    }

    /// The term that raft starts with.
    pub fn term(&self) -> Term {
        self.current_term.unwrap_or_default()
    }

    /// The last vote, as people read it.
    pub fn last_vote(&self) -> Option<Vote> {
        self.vote()
            .map(|(term, candidate)| Vote { term, candidate })
    }

    /// Term and candidate of the last vote, as text.
    pub fn vote(&self) -> Option<(Term, String)> {
        let candidate = String::from_utf8_lossy(self.last_vote_cand.as_deref()?).into_owned();
        Some((self.last_vote_term?, candidate))
    }
}

fn term(key: &'static str, value: &[u8]) -> Result<Term, Error> {
    let bytes = value.try_into().map_err(|_| Error::StableLen {
        key,
        len: value.len(),
    })?;
    Ok(Term(u64::from_be_bytes(bytes)))
}

/// Judges the stable keys against the last entry's term.
pub fn check_stable(stable: &StableState, last: Option<(Index, Term)>) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut add = |id, severity, message: String| {
        findings.push(Finding::with_severity(id, severity, message))
    };
    let current = stable.term();
    if current.0 > LAST_NUMBER {
        let message = format!(
            "CurrentTerm is {current}, which is so close to 2^64 that a later election will overflow it"
        );
        add(FindingId::CounterNearOverflow, Severity::Error, message);
    }
    if let Some((index, term)) = last
        && current < term
    {
        let message = format!(
            "CurrentTerm is {current}, but log entry {index} has the later term {term}, so the server could vote \
             again in past elections"
        );
        add(FindingId::CurrentTermBelowLog, Severity::Error, message);
    }
    if let Some(vote) = stable.last_vote_term
        && vote > current
    {
        let message = format!("LastVoteTerm ({vote}) is higher than CurrentTerm ({current})");
        // Heartbeats are handled beside the main thread, which stores the next term and votes in
        // it. (hashicorp/raft net_transport.go handleCommand, raft.go processHeartbeat,
        // electSelf)
        if vote.0 - current.0 == 1 {
            let reason = "Raft itself can cause this if a heartbeat from the previous leader arrives while the server is \
                 voting";
            add(
                FindingId::VoteTermAboveCurrent,
                Severity::Warning,
                format!("{message}. {reason}"),
            );
        } else {
            add(
                FindingId::VoteTermAboveCurrent,
                Severity::Error,
                format!(
                    "{message}, so the stored term is older than the last election in which the server voted"
                ),
            );
        }
    }
    match (&stable.last_vote_term, &stable.last_vote_cand) {
        (None, Some(_)) => {
            add(
                FindingId::VoteIncomplete,
                Severity::Warning,
                "LastVoteCand is stored without LastVoteTerm, although Raft always writes LastVoteTerm first"
                    .to_owned(),
            );
        }
        (Some(_), None) => {
            let message =
                "LastVoteTerm is stored without LastVoteCand, which happens if the server crashes while it stores a \
                 vote"
                    .to_owned();
            add(FindingId::VoteIncomplete, Severity::Note, message);
        }
        _ => {}
    }
    if !stable.other.is_empty() {
        let message = format!(
            "the stable store has {} unknown key(s), which Raft 1.8.0 and earlier ignore",
            stable.other.len()
        );
        add(FindingId::StableKeyUnknown, Severity::Note, message);
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_are_8_bytes_big_endian_and_nothing_else() {
        let mut stable = StableState::default();
        stable
            .insert(b"CurrentTerm", &[0, 0, 0, 0, 0, 0, 1, 2])
            .unwrap();
        assert_eq!(stable.term(), Term(258));
        let short = stable.insert(b"LastVoteTerm", &[1; 7]);
        assert_eq!(
            short,
            Err(Error::StableLen {
                key: "LastVoteTerm",
                len: 7
            })
        );
    }

    #[test]
    fn a_vote_needs_both_keys() {
        let mut stable = StableState::default();
        stable
            .insert(b"LastVoteTerm", &4_u64.to_be_bytes())
            .unwrap();
        assert_eq!(stable.vote(), None);
        stable.insert(b"LastVoteCand", b"10.0.0.5:50050").unwrap();
        assert_eq!(stable.vote(), Some((Term(4), "10.0.0.5:50050".to_owned())));
    }

    #[test]
    fn a_term_without_room_for_the_next_is_an_error() {
        let stable = |term| StableState {
            current_term: Some(Term(term)),
            ..StableState::default()
        };
        let found = |term| {
            check_stable(&stable(term), None)
                .iter()
                .any(|finding| finding.id == "RAFT-018")
        };
        assert!(!found(LAST_NUMBER) && found(LAST_NUMBER + 1));
    }

    #[test]
    fn each_way_to_break_the_stable_keys_has_its_finding() {
        let ids = |stable: &StableState| {
            check_stable(stable, Some((Index(9), Term(5))))
                .iter()
                .map(|f| (f.id, f.severity))
                .collect::<Vec<_>>()
        };
        let sound = StableState {
            current_term: Some(Term(5)),
            last_vote_term: Some(Term(5)),
            last_vote_cand: Some(b"a:1".to_vec()),
            other: Vec::new(),
        };
        assert_eq!(ids(&sound), []);
        assert_eq!(
            ids(&StableState {
                last_vote_cand: None,
                ..sound.clone()
            }),
            [("RAFT-013", Severity::Note)]
        );
        assert_eq!(
            ids(&StableState {
                last_vote_term: None,
                ..sound.clone()
            }),
            [("RAFT-013", Severity::Warning)]
        );
        let voted = |term| {
            ids(&StableState {
                last_vote_term: Some(Term(term)),
                ..sound.clone()
            })
        };
        assert_eq!(
            [voted(6), voted(7)],
            [Severity::Warning, Severity::Error].map(|it| vec![("RAFT-012", it)])
        );
        assert_eq!(
            ids(&StableState {
                current_term: Some(Term(4)),
                last_vote_term: None,
                last_vote_cand: None,
                ..sound.clone()
            }),
            [("RAFT-011", Severity::Error)]
        );
        assert_eq!(
            ids(&StableState {
                other: vec![(vec![1], vec![2])],
                ..sound
            }),
            [("RAFT-014", Severity::Note)]
        );
    }
}
