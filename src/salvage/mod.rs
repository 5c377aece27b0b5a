//! Saves what can still be read of a server's broken databases, as state that raft can start with,
//! and says whether anything was lost.
//!
//! 1. `database` says what the metas lead to, and hands out every page, whether anything leads
//!    there or not.
//! 2. `log` takes for each index the entry of the newest state that can be told (`pieces`), and of
//!    these the run that raft can start with. `step` asks whether raft could have made the last
//!    state. `stable` takes the highest term and vote: neither ever goes back.
//! 3. `write` packs both into new databases, and `blocks` checks each block by its hash: bolt has
//!    no checksums of pages.
//!
//! Memory holds a few numbers for each leaf, never its entries. Nothing that is read is changed,
//! unless it is replaced as a whole, and that only when nothing was lost. All else is marked
//! ([`state::SalvageMark`]), since a server that has forgotten a vote or an entry can elect a
//! second leader, or one without a committed entry.

mod block_check;
mod cut;
mod database;
mod entry_scan;
mod extents;
mod findings;
mod last_transaction;
mod log_selection;
mod log_writer;
mod output;
mod pipeline;
mod snapshot_repair;
mod term_and_vote;
mod tolerant_file;

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::Serialize;

#[doc(hidden)]
pub use self::cut::{CUT_GUARDS, Cut, cut_log};
pub use self::extents::Origin;
use self::output::Place;
use crate::bolt;
use crate::durable::{self, Committed, IoError, Recovery};
pub use crate::raft::Vote;
use crate::raft::{Index, Term};
use crate::report::{Finding, Progress};
pub use crate::state::Destination;
use crate::state::{self, SALVAGE_FILE, are_databases_swapped, dir};

/// The saved state, and the doubts about it.
#[derive(Debug, Default)]
pub struct Salvaged {
    /// Id of the server.
    pub id: String,
    /// Path of its new directory; none when nothing was written.
    pub directory: Option<PathBuf>,
    /// Directory that has the replaced state, if any was replaced.
    pub replaced: Option<PathBuf>,
    /// Whether it is proven that the damage was beside the content.
    pub nothing_lost: bool,
    /// The entries, by where they were found.
    pub entries: Vec<Span>,
    /// The highest term that was found.
    pub current_term: Term,
    /// The last vote that was found.
    pub vote: Option<Vote>,
    /// Damage of the databases.
    pub damage: Vec<Finding>,
    /// Possible losses.
    pub doubts: Vec<Finding>,
    /// Replacements that earlier commands had left unfinished; they were settled first.
    pub recovered: Vec<Recovery>,
}

/// The state of a log that is saved.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum WhichLog {
    /// The newest that can be told.
    #[default]
    Newest,
    /// That of the other meta: the transaction before the last.
    Older,
}

/// Neighbouring entries that were found in one way.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Span {
    /// First index.
    pub first_index: Index,
    /// Last index.
    pub last_index: Index,
    /// Where.
    pub origin: Origin,
}

/// Reasons why nothing was written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error(transparent)]
    Read(#[from] state::Error),
    #[error(transparent)]
    State(#[from] dir::Error),
    /// Not returned any more: [`Error::State`] has these too.
    #[error(transparent)]
    Place(dir::Error),
    #[error(transparent)]
    Durable(#[from] durable::Error),
    #[error(transparent)]
    Io(#[from] IoError),
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    #[error("{} has no valid meta page for the previous transaction", path.display())]
    NoOlder { path: PathBuf },
    #[error("the two database files in {} are swapped", path.display())]
    Exchanged { path: PathBuf },
    #[error("{} contains {count} servers; pass the directory of a single server", path.display())]
    Several { path: PathBuf, count: usize },
}

/// Saves what can be read of the server in `state_dir`. In place nothing is replaced unless nothing
/// was lost. Term and vote are always the newest.
pub fn salvage(
    state_dir: &Path,
    which: WhichLog,
    target: Destination<'_>,
    lock_timeout: Duration,
    progress: &dyn Progress,
) -> Result<Salvaged, Error> {
    let mut place = Place::open(state_dir, target, lock_timeout)?;
    let dir = place.dir.clone();
    if are_databases_swapped(&dir) {
        return Err(Error::Exchanged {
            path: dir.path().to_owned(),
        });
    }
    let mut salvaged = Salvaged::write(which, &mut place, progress)?;
    match target {
        Destination::InPlace if !salvaged.nothing_lost => {
            salvaged.recovered = place.stage.abort();
            return Ok(salvaged);
        }
        Destination::InPlace => salvaged.directory = Some(dir.path().to_owned()),
        Destination::Directory(directory) => {
            place.carry_snapshots()?;
            place.write_file(SALVAGE_FILE, &salvaged.mark().encode())?;
            salvaged.directory = Some(directory.join(dir.id()));
        }
    }
    let Committed {
        replaced,
        recovered,
    } = place.stage.commit()?;
    (salvaged.replaced, salvaged.recovered) = (replaced, recovered);
    Ok(salvaged)
}
