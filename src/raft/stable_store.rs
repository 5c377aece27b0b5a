//! The content of Raft's stable store, which is the current term and the last vote, and checks of
//! its consistency.

use serde::{Deserialize, Serialize};

use super::error::Error;
use super::log::{Index, Term};
use super::log_checker::MAX_INDEX_OR_TERM;
use crate::report::{Finding, FindingId, Severity};

/// The key of the highest term that the server has seen. (hashicorp/raft raft.go keyCurrentTerm)
pub const CURRENT_TERM: &str = "CurrentTerm";
/// The key of the term in which the server last voted. (hashicorp/raft raft.go keyLastVoteTerm)
pub const LAST_VOTE_TERM: &str = "LastVoteTerm";
/// The key of the *address* of the candidate that the server last voted for. (hashicorp/raft
/// raft.go keyLastVoteCand, persistVote)
pub const LAST_VOTE_CAND: &str = "LastVoteCand";

/// Content of the bucket `conf` of raft-stable.db.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StableState {
    /// The current term. Raft treats a missing value as 0.
    pub current_term: Option<Term>,
    /// The term of the last vote. Raft writes it before the candidate, in a separate transaction.
    pub last_vote_term: Option<Term>,
    /// The candidate's address as text. A running server stores the resolved address, which may
    /// differ from the one in the configuration.
    pub last_vote_cand: Option<Vec<u8>>,
    /// Pairs whose keys are unknown to Raft 1.8.0 and earlier.
    pub other: Vec<(Vec<u8>, Vec<u8>)>,
}

/// A vote for a candidate. A server casts at most one per term.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Vote {
    /// The term in which the vote was cast.
    pub term: Term,
    /// Address of the candidate.
    pub candidate: String,
}

impl StableState {
    /// Adds one key-value pair from the bucket.
    ///
    /// # Errors
    /// Fails if a term is not 8 bytes long. raft-boltdb panics on a shorter value and truncates a
    /// longer one.
    pub fn insert(&mut self, key: &[u8], value: &[u8]) -> Result<(), Error> {
        if key == CURRENT_TERM.as_bytes() {
            self.current_term = Some(decode_term(CURRENT_TERM, value)?);
        } else if key == LAST_VOTE_TERM.as_bytes() {
            self.last_vote_term = Some(decode_term(LAST_VOTE_TERM, value)?);
        } else if key == LAST_VOTE_CAND.as_bytes() {
            self.last_vote_cand = Some(value.to_vec());
        } else {
            self.other.push((key.to_vec(), value.to_vec()));
        }
        Ok(())
    }

    /// Returns the term with which Raft starts.
    pub fn term(&self) -> Term {
        self.current_term.unwrap_or_default()
    }

    /// Returns the last vote, or `None` unless both of its keys are stored.
    pub fn last_vote(&self) -> Option<Vote> {
        self.vote()
            .map(|(term, candidate)| Vote { term, candidate })
    }

    /// Returns the same as [`StableState::last_vote`], as a pair of term and candidate.
    pub fn vote(&self) -> Option<(Term, String)> {
        let candidate = String::from_utf8_lossy(self.last_vote_cand.as_deref()?).into_owned();
        Some((self.last_vote_term?, candidate))
    }
}

/// Decodes the 8-byte big-endian term that is stored under `key`.
fn decode_term(key: &'static str, value: &[u8]) -> Result<Term, Error> {
    let bytes = value.try_into().map_err(|_| Error::StableLen {
        key,
        len: value.len(),
    })?;
    Ok(Term(u64::from_be_bytes(bytes)))
}

/// Checks the stable keys against each other and against `last`, the index and term of the last log
/// entry.
pub(crate) fn check_stable(stable: &StableState, last: Option<(Index, Term)>) -> Vec<Finding> {
    let current = stable.term();
    let mut findings = Vec::new();
    findings.extend(check_term_overflow(current));
    findings.extend(check_term_against_log(current, last));
    findings.extend(check_vote_term(stable));
    findings.extend(check_vote_is_complete(stable));
    findings.extend(check_unknown_keys(stable));
    findings
}

/// Checks that the current term can still be incremented by future elections.
fn check_term_overflow(current: Term) -> Option<Finding> {
    if current.0 <= MAX_INDEX_OR_TERM {
        return None;
    }
    let message = format!(
        "CurrentTerm is {current}, which is so close to 2^64 that a later election will overflow \
         it"
    );
    Some(Finding::with_severity(
        FindingId::CounterNearOverflow,
        Severity::Error,
        message,
    ))
}

/// Checks that the current term is at least the term of the last log entry.
fn check_term_against_log(current: Term, last: Option<(Index, Term)>) -> Option<Finding> {
    let (index, term) = last?;
    if current >= term {
        return None;
    }
    let message = format!(
        "CurrentTerm is {current}, but log entry {index} has the later term {term}, so the server \
         could vote again in past elections"
    );
    Some(Finding::with_severity(
        FindingId::CurrentTermBelowLog,
        Severity::Error,
        message,
    ))
}

/// Checks that the term of the last vote does not exceed the current term.
fn check_vote_term(stable: &StableState) -> Option<Finding> {
    let current = stable.term();
    let vote = stable.last_vote_term?;
    if vote <= current {
        return None;
    }

    let id = FindingId::VoteTermAboveCurrent;
    let problem = format!("LastVoteTerm ({vote}) is higher than CurrentTerm ({current})");
    // Raft handles heartbeats concurrently with its main thread, which stores the next term and
    // votes in it. A difference of one can therefore occur in normal operation. (hashicorp/raft
    // net_transport.go handleCommand, raft.go processHeartbeat, electSelf)
    if vote.0 - current.0 == 1 {
        let message = format!(
            "{problem}. Raft itself can cause this if a heartbeat from the previous leader \
             arrives while the server is voting"
        );
        return Some(Finding::with_severity(id, Severity::Warning, message));
    }
    let message = format!(
        "{problem}, so the stored term is older than the last election in which the server voted"
    );
    Some(Finding::with_severity(id, Severity::Error, message))
}

/// Checks that the term and the candidate of the last vote are either both stored or both missing.
fn check_vote_is_complete(stable: &StableState) -> Option<Finding> {
    let (severity, message) = match (&stable.last_vote_term, &stable.last_vote_cand) {
        (None, Some(_)) => (
            Severity::Warning,
            "LastVoteCand is stored without LastVoteTerm, although Raft always writes \
             LastVoteTerm first",
        ),
        (Some(_), None) => (
            Severity::Note,
            "LastVoteTerm is stored without LastVoteCand, which happens if the server crashes \
             while it stores a vote",
        ),
        _ => return None,
    };
    Some(Finding::with_severity(
        FindingId::VoteIncomplete,
        severity,
        message,
    ))
}

/// Reports keys that Raft does not use.
fn check_unknown_keys(stable: &StableState) -> Option<Finding> {
    if stable.other.is_empty() {
        return None;
    }
    let message = format!(
        "the stable store has {} unknown key(s), which Raft 1.8.0 and earlier ignore",
        stable.other.len()
    );
    Some(Finding::with_severity(
        FindingId::StableKeyUnknown,
        Severity::Note,
        message,
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn term_must_be_8_bytes_big_endian() {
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
    fn vote_requires_both_keys() {
        let mut stable = StableState::default();
        stable
            .insert(b"LastVoteTerm", &4_u64.to_be_bytes())
            .unwrap();
        assert_eq!(stable.vote(), None);
        stable.insert(b"LastVoteCand", b"10.0.0.5:50050").unwrap();
        assert_eq!(stable.vote(), Some((Term(4), "10.0.0.5:50050".to_owned())));
    }

    #[test]
    fn term_near_overflow_is_reported() {
        for (term, is_reported) in [(MAX_INDEX_OR_TERM, false), (MAX_INDEX_OR_TERM + 1, true)] {
            let stable = StableState {
                current_term: Some(Term(term)),
                ..StableState::default()
            };
            let findings = check_stable(&stable, None);
            assert_eq!(
                findings.iter().any(|finding| finding.id == "RAFT-018"),
                is_reported
            );
        }
    }

    /// Returns the id and severity of each finding, given a log that ends at index 9 in term 5.
    fn findings_for(stable: &StableState) -> Vec<(&'static str, Severity)> {
        let findings = check_stable(stable, Some((Index(9), Term(5))));
        findings
            .iter()
            .map(|finding| (finding.id, finding.severity))
            .collect()
    }

    #[test]
    fn each_inconsistency_has_its_own_finding() {
        let valid = StableState {
            current_term: Some(Term(5)),
            last_vote_term: Some(Term(5)),
            last_vote_cand: Some(b"a:1".to_vec()),
            other: Vec::new(),
        };
        assert_eq!(findings_for(&valid), []);
        assert_eq!(
            findings_for(&StableState {
                last_vote_cand: None,
                ..valid.clone()
            }),
            [("RAFT-013", Severity::Note)]
        );
        assert_eq!(
            findings_for(&StableState {
                last_vote_term: None,
                ..valid.clone()
            }),
            [("RAFT-013", Severity::Warning)]
        );
        for (vote_term, severity) in [(6, Severity::Warning), (7, Severity::Error)] {
            let stable = StableState {
                last_vote_term: Some(Term(vote_term)),
                ..valid.clone()
            };
            assert_eq!(findings_for(&stable), [("RAFT-012", severity)]);
        }
        assert_eq!(
            findings_for(&StableState {
                current_term: Some(Term(4)),
                last_vote_term: None,
                last_vote_cand: None,
                ..valid.clone()
            }),
            [("RAFT-011", Severity::Error)]
        );
        assert_eq!(
            findings_for(&StableState {
                other: vec![(vec![1], vec![2])],
                ..valid
            }),
            [("RAFT-014", Severity::Note)]
        );
    }
}
