//! Parses and orders version tags such as `v0.9.4` and `v0.10.0-rc.1`.

use std::fmt;

/// A version tag. Tags are ordered by the time of their release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct VersionTag {
    /// The major, minor and patch numbers.
    numbers: [u32; 3],
    stage: Stage,
}

/// A release candidate sorts before the final release with the same numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Candidate(u32),
    Final,
}

impl VersionTag {
    /// Parses a tag, with or without its `v`. The major number must be 0 or 1.
    pub(super) fn parse(tag: &str) -> Option<VersionTag> {
        let tag = tag.strip_prefix('v').unwrap_or(tag);
        // Upstream has spelled candidates both as `-rc.1` and as `-rc1`.
        let (numbers, stage) = match tag.split_once("-rc.").or_else(|| tag.split_once("-rc")) {
            Some((numbers, candidate)) => (numbers, Stage::Candidate(candidate.parse().ok()?)),
            None => (tag, Stage::Final),
        };
        let numbers: Vec<u32> = numbers
            .split('.')
            .map(|number| number.parse().ok())
            .collect::<Option<_>>()?;
        match numbers[..] {
            [major @ (0 | 1), minor, patch] => Some(VersionTag {
                numbers: [major, minor, patch],
                stage,
            }),
            _ => None,
        }
    }

    /// Extracts the tag from a bare tag, a Git tag such as `op-conductor/v0.9.4`, or an image
    /// reference with an optional digest.
    pub(super) fn from_reference(reference: &str) -> Option<VersionTag> {
        let without_digest = reference.split('@').next().unwrap_or_default();
        let tag = match without_digest.rsplit_once([':', '/']) {
            Some((repository, tag)) if repository.ends_with("op-conductor") => tag,
            Some(_) => return None,
            None => without_digest,
        };
        VersionTag::parse(&tag.to_ascii_lowercase())
    }

    pub(super) fn is_candidate(self) -> bool {
        self.stage != Stage::Final
    }

    /// Returns whether this is a tag of the monorepo's Go module. Those start with 1, while
    /// op-conductor's own start with 0.
    pub(super) const fn is_module_tag(self) -> bool {
        self.numbers[0] > 0
    }
}

impl fmt::Display for VersionTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.numbers;
        write!(f, "v{major}.{minor}.{patch}")?;
        if let Stage::Candidate(candidate) = self.stage {
            write!(f, "-rc.{candidate}")?;
        }
        Ok(())
    }
}
