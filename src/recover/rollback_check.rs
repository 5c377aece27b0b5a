//! Servers that have forgotten something, or are of another cluster, by what the others have: they
//! prove nothing.

use std::collections::BTreeMap;

use super::Error;
use super::facts::{Facts, History};
use super::input::{Input, Origin};
use crate::state::StateDir;
use crate::verify::{self, Doubts};

/// Marks servers that can't have all that they had.
///
/// # Errors
/// Fails if they are of two clusters.
pub(super) fn compare(inputs: &mut [Input]) -> Result<(), Error> {
    // Of several disks of one server the newest counts.
    let mut newest: BTreeMap<&str, &Input> = BTreeMap::new();
    for input in inputs
        .iter()
        .filter(|input| is_own(input) && input.origin == Origin::Directory)
    {
        let known = newest.entry(&input.facts.id).or_insert(input);
        if input.facts.rank() > known.facts.rank() {
            *known = input;
        }
    }
    let dirs: Vec<StateDir> = newest
        .into_values()
        .map(|input| StateDir::new(&input.path))
        .collect();
    let Doubts { stranger, set_back } = verify::doubtful(&dirs)?;
    if let Some((id, reason)) = stranger {
        return Err(Error::TwoClusters { id, reason });
    }
    for (id, reason) in [
        set_back,
        without_term(inputs).unwrap_or_default(),
        without_snapshot(inputs).unwrap_or_default(),
    ]
    .concat()
    {
        for input in inputs
            .iter_mut()
            .filter(|input| is_own(input) && input.facts.id == id)
        {
            input.facts.set_back.get_or_insert_with(|| reason.clone());
        }
    }
    Ok(())
}

/// Voters that lack a term which a majority had: a leader appended an entry of it. Of collected
/// facts no more can be compared than this, and the ends of logs and snapshots.
fn without_term(inputs: &[Input]) -> Option<Vec<(String, String)>> {
    let newest = whole(inputs)
        .filter(|it| it.history == History::Ran)
        .max_by_key(|it| it.rank())?;
    let term = newest.last?.term;
    // That of generated state was planned: the server has seen none.
    let has = |it: &Facts| it.history != History::Generated && it.current_term >= term;
    too_many(inputs, newest, has, &format!("term {term}"))
}

/// Voters that lack the last entry of a snapshot, which a majority had: raft takes one of committed
/// entries only.
fn without_snapshot(inputs: &[Input]) -> Option<Vec<(String, String)>> {
    let end = |it: &&Facts| it.snapshot.map(|end| (end.term, end.index));
    let newest = whole(inputs)
        .filter(|it| it.history == History::Ran)
        .max_by_key(end)?;
    let (term, index) = end(&newest)?;
    too_many(
        inputs,
        newest,
        |it| it.rank() >= Some((term, index)),
        &format!("entry {index} of term {term}"),
    )
}

/// Facts of own inputs that can be read: what is damaged isn't missing.
fn whole(inputs: &[Input]) -> impl Iterator<Item = &Facts> {
    inputs
        .iter()
        .filter(|input| is_own(input) && input.facts.damage.is_empty())
        .map(|input| &input.facts)
}

/// The voters of `newest` that are here and lack `what`, if they are so many that the others are no
/// majority.
fn too_many(
    inputs: &[Input],
    newest: &Facts,
    has: impl Fn(&Facts) -> bool,
    what: &str,
) -> Option<Vec<(String, String)>> {
    let members = newest.members()?;
    let lacks =
        |id: &&String| whole(inputs).filter(|it| it.id == **id).map(&has).max() == Some(false);
    let reason = |id: &String| {
        (
            id.clone(),
            format!("this server lacks {what}, which a majority had (CLUSTER-014)"),
        )
    };
    let behind: Vec<_> = members
        .voters()
        .map(|voter| &voter.id)
        .filter(lacks)
        .map(reason)
        .collect();
    (behind.len() > members.voters().count().saturating_sub(members.quorum())).then_some(behind)
}

/// Whether the server would start on it, and doesn't run.
fn is_own(input: &Input) -> bool {
    input.origin != Origin::Backup && !input.facts.running
}
