//! Detects inputs that belong to another cluster than the source server.
//!
//! Only configurations and outlines are compared, because backups and collected facts show less than
//! directories do.

use crate::cluster::have_common_member;
use crate::raft::{ConfigurationAt, Index};
use crate::recover::Error;
use crate::recover::classification::{Classification, ClassifiedInput};
use crate::recover::inputs::facts::History;
use crate::recover::inputs::input::Input;
use crate::recover::inputs::lineage::Lineage;

/// Returns the inputs that have no member in common with the source server, or that it leaves out
/// although it lacks their committed entries. They may still belong to its cluster, because a recovery
/// can change all members.
///
/// # Errors
/// Fails if an input certainly belongs to another cluster, because its log began with other
/// members.
pub(crate) fn find_foreign_inputs<'a>(
    classification: &Classification<'a>,
) -> Result<Vec<&'a Input>, Error> {
    let source = &classification.source;
    let Some(expected) = comparable_configuration(source.input) else {
        return Ok(Vec::new());
    };

    let mut foreign = Vec::new();
    for &ClassifiedInput { input, lineage, .. } in &classification.inputs {
        // A backup of another cluster can pass for a copy of a past history, so it is compared too.
        if lineage == Lineage::StartedAnew {
            continue;
        }
        let Some(actual) = comparable_configuration(input) else {
            continue;
        };
        let are_both_initial = actual.index == Index(1) && expected.index == Index(1);
        if are_both_initial
            && !actual
                .configuration
                .has_same_members(&expected.configuration)
        {
            let reason = format!(
                "{} belongs to a different cluster than {} in {}, because the members in their \
                 first log entries differ",
                input.path.display(),
                source.id(),
                source.input.path.display()
            );
            return Err(Error::TwoClusters {
                id: input.facts.id.clone(),
                reason,
            });
        }
        let is_left_behind = !input.is_copy()
            && expected.configuration.server(&input.facts.id).is_none()
            && source
                .input
                .outline
                .lacks_committed_entry_of(&input.outline);
        if is_left_behind || !have_common_member(&actual.configuration, &expected.configuration) {
            foreign.push(input);
        }
    }
    Ok(foreign)
}

/// Returns the input's latest configuration, unless it is empty or a recovery wrote it.
fn comparable_configuration(input: &Input) -> Option<&ConfigurationAt> {
    if input.facts.history == History::Recovered {
        return None;
    }
    input
        .facts
        .configuration
        .as_ref()
        .filter(|latest| !latest.configuration.servers.is_empty())
}
