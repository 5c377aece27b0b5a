//! One server's state, read for a plan.

use std::path::{Path, PathBuf};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::Error;
use super::copy_detection::is_copy;
use super::facts::{ContentHash, Damage, Facts, History, Position};
use super::stored_heads::{Replay, WhichHead, read_head};
use crate::durable::{self, Pending, REPLACED_PREFIX, replaced_in};
use crate::payload::Head;
use crate::raft::{Index, Log, LogType, Term};
use crate::report::{FindingId, Severity};
use crate::state::entries::{Entries, head};
use crate::state::{Depth, Node, Servers, StateDir, lock_shared, snapshots};

/// Origin of an input.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Origin {
    /// The server's own directory.
    Directory,
    /// A copy, after which the server may have run: a backup, replaced state or salvaged state, or
    /// facts collected from one.
    Backup,
    /// Facts that `recover collect` read from the server's own directory.
    Collected,
}

/// One server's state, as far as a plan needs it.
#[derive(Debug, Clone)]
pub struct Input {
    /// Its origin.
    pub origin: Origin,
    /// The path that it was read from, as it was asked for.
    pub path: PathBuf,
    /// Its facts.
    pub facts: Facts,
    pub(super) heads: Heads,
    /// Time at which a leader appended the last entry that its log has.
    pub(super) appended_at: Option<Timestamp>,
    /// Whether these are facts of a release that did not record if they came from a copy.
    pub(super) is_origin_unknown: bool,
}

/// Place of an input's blocks.
#[derive(Debug, Clone)]
pub(super) enum Heads {
    /// In the stores of this directory.
    Stored { directory: PathBuf },
    /// In the file with the facts: the highest, and the last one where that is another.
    Collected {
        highest: Option<Vec<u8>>,
        last: Option<Vec<u8>>,
    },
}

impl Input {
    /// Reads the server's directory `dir`. Nothing is changed, and a node that runs is read too.
    pub fn read(dir: &StateDir) -> Result<Input, Error> {
        Input::read_beside(dir, &Beside::of(durable::parent(dir.path()))?)
    }

    /// Reads the directories of servers, whose parent is read once.
    pub(super) fn read_all(servers: &Servers) -> Result<Vec<Input>, Error> {
        let Some(first) = servers.dirs().first() else {
            return Ok(Vec::new());
        };
        let beside = Beside::of(durable::parent(first.path()))?;
        servers
            .dirs()
            .iter()
            .map(|dir| Input::read_beside(dir, &beside))
            .collect()
    }

    fn read_beside(dir: &StateDir, beside: &Beside) -> Result<Input, Error> {
        let unlocked = lock_shared(dir)?;
        let origin = if is_copy(dir) {
            Origin::Backup
        } else {
            Origin::Directory
        };
        let mut input = Input::read_as(dir, origin, dir.path())?;
        input.facts.running = unlocked.is_none();
        input.facts.damage.extend(interrupted(dir, beside)?);
        input.facts.set_back = set_back(dir, beside, &input);
        Ok(input)
    }

    /// Reads the stores in `dir`; `path` is what was asked for, such as the backup that is unpacked
    /// there.
    pub(super) fn read_as(dir: &StateDir, origin: Origin, path: &Path) -> Result<Input, Error> {
        let listed = snapshots::list(&dir.snapshots_path())?;
        let snapshot = listed.listed.first().map_or(Index(0), |meta| meta.index);
        let mut seen = Seen::new(snapshot);
        let node = Node::read(dir, Depth::Pages, &mut |log| match log {
            Some(log) => seen.add(log),
            None => seen = Seen::new(snapshot),
        })?;
        let facts = seen.facts(&node);
        let heads = Heads::Stored {
            directory: dir.path().to_owned(),
        };
        let appended_at = node.log.times.map(|(_, last)| last);
        Ok(Input {
            origin,
            path: path.to_owned(),
            facts,
            heads,
            appended_at,
            is_origin_unknown: false,
        })
    }

    /// The bytes of one of its heads; none when it has none.
    pub(super) fn head(&self, which: WhichHead) -> Result<Option<Vec<u8>>, Error> {
        let is_last = which == WhichHead::Last;
        match &self.heads {
            Heads::Stored { directory } => {
                let known = self
                    .facts
                    .last_head
                    .as_ref()
                    .filter(|_| is_last)
                    .or(self.facts.head.as_ref());
                known.map_or(Ok(None), |head| read_head(directory, head.index))
            }
            Heads::Collected { highest, last } => Ok(last
                .as_ref()
                .filter(|_| is_last)
                .or(highest.as_ref())
                .cloned()),
        }
    }

    /// The first block of its log that is `wanted`, and its entry.
    pub(super) fn block(&self, wanted: impl Fn(&Head) -> bool) -> Option<(Index, Head)> {
        let Heads::Stored { directory } = &self.heads else {
            return None;
        };
        let mut entries = Entries::open(directory, Index(0)).ok()?;
        loop {
            let log = entries.next_log().ok()??;
            if let Some(head) = head(&log).filter(&wanted) {
                return Some((log.index, head));
            }
        }
    }
}

/// Entries beside a server's directory.
struct Beside {
    /// Replacements that were interrupted.
    pending: Vec<Pending>,
    /// Names of the directories with what was replaced.
    replaced: Vec<String>,
}

impl Beside {
    fn of(root: &Path) -> Result<Beside, Error> {
        Ok(Beside {
            pending: durable::pending(root)?,
            replaced: replaced_in(root),
        })
    }
}

/// Facts gathered while a log is read.
struct Seen {
    hash: ContentHash,
    highest_term: Term,
    replay: Replay,
}

impl Seen {
    fn new(snapshot: Index) -> Seen {
        Seen {
            hash: ContentHash::default(),
            highest_term: Term(0),
            replay: Replay::new(snapshot),
        }
    }

    fn add(&mut self, log: &Log<'_>) {
        self.hash.add(log);
        self.highest_term = self.highest_term.max(log.term);
        if log.kind == LogType::Command {
            self.replay
                .add(log.index, log.term, log.data.as_deref().unwrap_or_default());
        }
    }

    fn facts(self, node: &Node) -> Facts {
        let (highest, last) = self.replay.finish(node.head_of_snapshot());
        let snapshots = || node.snapshots.listed.iter();
        let terms = snapshots()
            .map(|meta| meta.term)
            .chain(node.stable.last_vote_term)
            .chain([node.stable.term()]);
        let indexes = snapshots()
            .map(|meta| meta.index)
            .chain(node.log.last.map(|(index, _)| index));
        let errors = node
            .findings
            .iter()
            .filter(|finding| finding.severity == Severity::Error);
        let position = |(index, term)| Position { term, index };
        Facts {
            id: node.id.clone(),
            history: History::of(node),
            current_term: node.stable.term(),
            vote: node.stable.last_vote(),
            last: last_entry(node).map(position),
            highest_term: terms.fold(self.highest_term, Ord::max),
            highest_index: indexes.max().unwrap_or_default(),
            configuration: node.members(),
            snapshot: snapshots()
                .next()
                .map(|meta| position((meta.index, meta.term))),
            head: highest.map(Into::into),
            last_head: last
                .filter(|last| highest.is_none_or(|highest| highest.head != last.head))
                .map(Into::into),
            damage: errors
                .map(|it| Damage {
                    id: it.id.to_owned(),
                    message: it.message.clone(),
                })
                .collect(),
            running: false,
            set_back: None,
            sha256: self.hash.finish(node),
        }
    }
}

/// The last entry as raft has it: a snapshot counts when it is above the log. (hashicorp/raft
/// state.go getLastEntry)
fn last_entry(node: &Node) -> Option<(Index, Term)> {
    let snapshot = node
        .snapshots
        .listed
        .first()
        .map(|meta| (meta.index, meta.term));
    snapshot
        .into_iter()
        .chain(node.log.last)
        .max_by_key(|(index, _)| *index)
}

/// Whether a replacement of the directory was interrupted: then it may be the old one or the new
/// one.
fn interrupted(dir: &StateDir, beside: &Beside) -> Result<Option<Damage>, Error> {
    // What a journal that can't be read decides is unknown. A volume's files are replaced within
    // it.
    let concerned = beside.pending.iter().any(|it| it.may_have_moved(dir.id()))
        || durable::pending(dir.path())?
            .iter()
            .any(Pending::may_be_half);
    Ok(concerned.then(|| Damage {
        id: FindingId::ReplacementInterrupted.code().to_owned(),
        message:
            "a command that was replacing this directory was interrupted, and must be run again"
                .to_owned(),
    }))
}

/// Whether the server has forgotten what was replaced in its place: a term, or the last entry,
/// which its log or its snapshot would have if a leader had brought it back.
fn set_back(dir: &StateDir, beside: &Beside, now: &Input) -> Option<String> {
    for (name, path) in replaced(dir, beside) {
        // Not through a symbolic link, and no state in it is fine.
        let Ok(servers) = Servers::find(&path) else {
            continue;
        };
        for old in servers.dirs() {
            let Ok(node) = Node::look(old, Depth::Content) else {
                continue;
            };
            let Some(last) = last_entry(&node) else {
                continue;
            };
            let forgot =
                node.seen_term() > Some(now.facts.current_term) || !has_entry(dir, now, last);
            if forgot && !is_given_up(&name, &path, now) {
                return Some(format!(
                    "{name}/{} has a higher term or additional entries",
                    dir.id()
                ));
            }
        }
    }
    None
}

/// Whether the server has this entry, in its log or below the end of its snapshot.
fn has_entry(dir: &StateDir, now: &Input, (index, term): (Index, Term)) -> bool {
    if now
        .facts
        .snapshot
        .is_some_and(|snapshot| snapshot.index >= index && snapshot.term >= term)
    {
        return true;
    }
    let Ok(mut entries) = Entries::open(dir.path(), index).map(Entries::one) else {
        return false;
    };
    entries
        .next_log()
        .ok()
        .flatten()
        .is_some_and(|log| (log.index, log.term) == (index, term))
}

/// Whether the state was replaced together with that of all other voters, and the server has run
/// since: then the cluster began anew on purpose.
fn is_given_up(name: &str, path: &Path, now: &Input) -> bool {
    let together = durable::parent(path);
    let members = now.facts.members().unwrap_or_default();
    now.appended_at > time_replaced(name)
        && members
            .voters()
            .all(|voter| together.join(&voter.id).is_dir())
}

/// State that was replaced in this server's place: its name and its path. A mounted volume keeps
/// that inside.
fn replaced(dir: &StateDir, beside: &Beside) -> Vec<(String, PathBuf)> {
    let root = durable::parent(dir.path());
    let beside = beside
        .replaced
        .iter()
        .map(|name| (root.join(name).join(dir.id()), name.clone()));
    let inside = replaced_in(dir.path())
        .into_iter()
        .map(|name| (dir.path().join(&name), name));
    let mut found: Vec<(String, PathBuf)> = beside
        .chain(inside)
        .map(|(path, name)| (name, path))
        .collect();
    found.sort();
    found
}

fn time_replaced(name: &str) -> Option<Timestamp> {
    durable::time_in_name(name.strip_prefix(REPLACED_PREFIX)?)
}
