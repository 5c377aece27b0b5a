//! Decides which servers have survived. An input must be the disk that such a server last ran on,
//! so that the server cannot return with other state.

use std::collections::BTreeSet;

use super::block_lead::find_block_beyond;
use super::staleness::Staleness;
use super::trust::Exclusion;
use super::{Classification, ClassifiedInput};
use crate::recover::inputs::input::Input;

/// Returns the ids of the servers whose last disk is among `inputs`.
///
/// Corruption can hide that a directory was restored or generated again. A corrupt directory is
/// therefore accepted only if it, or another disk, shows that the chain last ran on this cluster.
pub(crate) fn find_survivors<'a>(
    classification: &Classification<'a>,
    inputs: &[Input],
) -> BTreeSet<&'a str> {
    let is_cluster_current = classification.inputs.iter().any(|own| {
        own.trust
            .exclusion()
            .is_none_or(Exclusion::may_be_last_disk)
            && own.is_proven
            && find_block_beyond(own.input, inputs).is_none()
    });
    let is_last_disk = |own: &&ClassifiedInput<'a>| match own.trust.exclusion() {
        None => true,
        Some(Exclusion::Empty | Exclusion::Generated | Exclusion::CorruptAndGenerated) => {
            !classification.may_be_used()
        }
        Some(Exclusion::Corrupt | Exclusion::UnknownHead) => {
            is_cluster_current && own.staleness != Some(Staleness::UnchangedCopy)
        }
        Some(exclusion) => exclusion.may_be_last_disk(),
    };
    let disks = classification.inputs.iter().filter(is_last_disk);
    disks.map(|own| own.input.facts.id.as_str()).collect()
}
