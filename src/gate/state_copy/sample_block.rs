//! The blocks on which a job runs if the user's state provides none.
//!
//! They were encoded by op-service/eth; see tests/vectors/payload/README.md.
//!
//! The sample cluster, and a state without an unsafe head, get V4 blocks. They get V3 blocks only
//! if the target, or one side of an upgrade, is a known release from before Isthmus, or an image
//! whose `--version` names such a release. An image that reports only the placeholder version
//! v0.0.1 therefore gets V4 blocks.

use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::{Job, Target};
use crate::payload::{Layout, Release};

/// An Ecotone block that every known release can decode.
pub const SAMPLE_HEAD: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");

/// A sample block, as an encoded envelope.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct SampleBlock {
    pub(crate) layout: Layout,
    pub(crate) envelope: &'static [u8],
}

impl SampleBlock {
    /// A block in the format that chains use today.
    pub(crate) const CURRENT: SampleBlock = SampleBlock {
        layout: Layout::V4,
        envelope: include_bytes!("../../../tests/vectors/payload/v4.ssz"),
    };
    /// A block for the releases from before Isthmus.
    pub(crate) const OLDER: SampleBlock = SampleBlock {
        layout: Layout::V3,
        envelope: SAMPLE_HEAD,
    };

    /// Returns the current block, unless the job has a known release that cannot decode it.
    pub(crate) fn for_job(job: &Job) -> SampleBlock {
        SampleBlock::for_releases(job.targets().into_iter().filter_map(Target::release))
    }

    /// Returns the block for the programs of a job. Unlike the job, they know which release an
    /// image contains.
    pub(crate) fn for_programs<'a>(
        programs: impl IntoIterator<Item = &'a ConductorImage>,
    ) -> SampleBlock {
        SampleBlock::for_releases(programs.into_iter().filter_map(|program| program.release))
    }

    fn for_releases(mut releases: impl Iterator<Item = Release>) -> SampleBlock {
        if releases.all(|release| release.can_decode(SampleBlock::CURRENT.layout)) {
            SampleBlock::CURRENT
        } else {
            SampleBlock::OLDER
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::detect_layout;

    #[test]
    fn current_sample_has_the_newest_layout_of_the_default_release() {
        let SampleBlock { layout, envelope } = SampleBlock::CURRENT;
        assert_eq!(detect_layout(envelope), Ok(layout));
        assert_eq!(Release::gate_default().layouts().last(), Some(layout));
    }
}
