//! The releases of op-conductor: their names, their dependencies, and the payload versions that
//! they read.

mod table;
mod tag;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};

use table::KNOWN_RELEASES;
use tag::VersionTag;

use super::Version;

/// The ten oldest known releases. The length is part of the type and never changes, so prefer
/// [`Release::all`].
pub const RELEASES: [Release; 10] = *KNOWN_RELEASES.first_chunk().expect("the table only grows");

/// A release of op-conductor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Release {
    /// The name, such as `v0.9.4`. If no op-conductor release has this code, it is the tag of the
    /// monorepo's Go module.
    pub name: &'static str,
    /// The month of the release, as in `2026-05`. `by 2026-11` means that no release notes were
    /// found, but that it was in use then.
    pub date: &'static str,
    /// Aliases: other releases and module tags whose code is the same as far as state and
    /// elections are concerned.
    pub also: &'static [&'static str],
    /// The version of hashicorp/raft.
    pub raft: &'static str,
    /// The version of bbolt that writes its databases.
    pub store: &'static str,
    /// The payload versions that its state machine decodes.
    pub reads: &'static [Version],
    /// Whether the release was built and tested on generated state.
    // The crate reads this field with `test_status`.
    pub tried: TestStatus,
    /// Known bugs that affect the state of a cluster.
    pub faults: &'static [&'static str],
    /// The features of later releases that this one never had.
    pub(crate) lacks: &'static [Feature],
}

/// A feature that op-conductor gained after its first release.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Feature {
    /// The proxy forwards `miner_setMaxDASize`. (optimism #12869)
    MinerProxy,
    /// A server that is elected while its builder is down hands over. (optimism #17158)
    BuilderHandover,
}

/// Describes whether a release was tested, or from which other release its behavior is inferred.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum TestStatus {
    /// The release was built and tested.
    Built {
        /// The tag of the Go module that it was built from.
        module: &'static str,
        /// How the tested build differs from the official one.
        with: Option<&'static str>,
    },
    /// The release has no release notes, so it is assumed to have the code of the previous one.
    Before {
        /// The name of the previous release, which was tested.
        release: &'static str,
    },
    /// The previous and the next release read different payload versions, so it is unknown which
    /// ones this release reads.
    Between {
        /// The name of the previous release, which was tested.
        release: &'static str,
    },
    /// The release cannot be built, because the Go module proxy does not serve its code or its
    /// op-geth.
    Like {
        /// The name of the closest release that was tested.
        release: &'static str,
    },
}

impl TestStatus {
    /// Returns a short description for users.
    pub fn description(&self) -> String {
        match self {
            TestStatus::Built { .. } => "tested on generated state".to_owned(),
            TestStatus::Before { release } => {
                format!("not tested; assumed to behave like the previous release, {release}")
            }
            TestStatus::Between { release } => {
                format!(
                    "not tested; {release} supports fewer payload versions, and later releases \
                     support these"
                )
            }
            TestStatus::Like { release } => {
                format!("not tested; assumed to behave like the closest known release, {release}")
            }
        }
    }

    /// Returns the name of the release that was tested instead, if this one was not.
    pub const fn stand_in(&self) -> Option<&'static str> {
        match self {
            TestStatus::Built { .. } => None,
            TestStatus::Before { release }
            | TestStatus::Between { release }
            | TestStatus::Like { release } => Some(release),
        }
    }
}

/// The repository of the official images, as named in the release notes.
const IMAGE_REPOSITORY: &str = "us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor";

/// The error for a name that does not identify a release.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected a release of op-conductor, but found {found:?} (known releases: {})",
    known_names()
)]
#[non_exhaustive]
pub struct UnknownRelease {
    /// The name that was given.
    pub found: String,
}

impl FromStr for Release {
    type Err = UnknownRelease;

    fn from_str(name: &str) -> Result<Release, UnknownRelease> {
        Release::find(name).ok_or_else(|| UnknownRelease {
            found: name.to_owned(),
        })
    }
}

impl Release {
    /// Returns the known releases, oldest first. Later versions of this crate know more of them.
    pub const fn all() -> &'static [Release] {
        KNOWN_RELEASES
    }

    /// Returns whether the release was built and tested on generated state. The released name is
    /// [`Release::tried`].
    pub(crate) const fn test_status(&self) -> TestStatus {
        self.tried
    }

    /// Finds a release by its name or module tag, with or without the `v`. An image reference or a
    /// Git tag is accepted too.
    ///
    /// A version that is not in [`Release::all`] is assumed to behave like the one before it, and
    /// [`Release::tried`] records that assumption.
    pub fn find(name: &str) -> Option<Release> {
        let tag = VersionTag::from_reference(name)?;
        let known = known_tags_comparable_with(tag);
        let position = known.iter().rposition(|(known_tag, _)| *known_tag <= tag)?;
        let (nearest_tag, nearest) = known[position];

        if nearest_tag != tag {
            let next = known.get(position + 1).map(|(_, release)| release);
            return Some(nearest.estimate_later_release(tag, next));
        }
        if tag.is_module_tag() || matches!(nearest.tried, TestStatus::Built { .. }) {
            return Some(nearest);
        }
        // Keep the requested name, because it is also the tag of the image.
        Some(nearest.renamed(tag))
    }

    /// Describes the unknown release `tag`, which lies between this release and the `next` known
    /// one.
    fn estimate_later_release(self, tag: VersionTag, next: Option<&Release>) -> Release {
        let mut estimate = Release {
            date: "unknown",
            ..self.renamed(tag)
        };
        match next {
            None => {
                let release = self.tried.stand_in().unwrap_or(self.name);
                estimate.tried = TestStatus::Like { release };
            }
            Some(next) if next.reads != self.reads => {
                estimate.tried = TestStatus::Between { release: self.name };
                estimate.reads = next.reads;
            }
            Some(_) => {
                if let TestStatus::Built { .. } = self.tried {
                    estimate.tried = TestStatus::Before { release: self.name };
                }
            }
        }
        estimate
    }

    /// Returns this release under the name `tag`, without aliases.
    fn renamed(self, tag: VersionTag) -> Release {
        Release {
            name: intern(tag.to_string()),
            also: &[],
            ..self
        }
    }

    /// Returns the newest release that has an op-conductor version number and can be built.
    pub const fn newest() -> Release {
        // A const function cannot search the table, so a test checks this index.
        KNOWN_RELEASES[7]
    }

    /// Returns the release to build in order to test this one: itself, or one that is assumed to
    /// have the same code. Returns `None` if there is none.
    pub fn built(&self) -> Option<Release> {
        match self.tried {
            TestStatus::Built { .. } => Some(*self),
            TestStatus::Before { release } => Release::find(release),
            TestStatus::Between { .. } | TestStatus::Like { .. } => None,
        }
    }

    /// Returns the reference of the release's official container image.
    pub fn image(&self) -> String {
        format!("{IMAGE_REPOSITORY}:{}", self.name)
    }

    /// Returns the name of the release, followed by its aliases.
    fn names(self) -> impl Iterator<Item = &'static str> {
        [self.name].into_iter().chain(self.also.iter().copied())
    }

    /// Returns whether the release decodes payloads of this version.
    pub fn can_read(&self, version: Version) -> bool {
        self.reads.contains(&version)
    }

    /// Returns whether the release is later than all known ones, so that it may decode formats that
    /// this tool does not know.
    pub(crate) fn is_later_than_known(&self) -> bool {
        VersionTag::parse(self.name).is_some_and(|tag| {
            let known = known_tags_comparable_with(tag);
            known.iter().all(|(known_tag, _)| *known_tag < tag)
        })
    }

    /// Returns the oldest release that decodes payloads of this version. All later releases do too.
    pub fn first_that_reads(version: Version) -> Option<Release> {
        KNOWN_RELEASES
            .iter()
            .copied()
            .find(|release| release.can_read(version))
    }

    /// Describes the releases that decode payloads of this version, as in `v0.5.1-rc.3 and later`.
    pub fn describe_readers(version: Version) -> String {
        // Users know op-conductor's own version numbers, not the tags of the Go module.
        let oldest_name = KNOWN_RELEASES
            .iter()
            .copied()
            .filter(|release| release.can_read(version))
            .flat_map(Release::names)
            .find(|name| VersionTag::parse(name).is_some_and(|tag| !tag.is_module_tag()));
        match oldest_name {
            Some(name) => format!("{name} and later"),
            None => "none".to_owned(),
        }
    }
}

/// Returns the names of the known releases, separated by commas.
fn known_names() -> String {
    let names: Vec<&str> = KNOWN_RELEASES.iter().map(|release| release.name).collect();
    names.join(", ")
}

/// Returns the known tags of the same numbering scheme as `tag`, in ascending order, each with its
/// release.
fn known_tags_comparable_with(tag: VersionTag) -> Vec<(VersionTag, Release)> {
    let mut known = Vec::new();
    for &release in KNOWN_RELEASES {
        for known_tag in release.names().filter_map(VersionTag::parse) {
            if known_tag.is_module_tag() == tag.is_module_tag() {
                known.push((known_tag, release));
            }
        }
    }
    known.sort_by_key(|(known_tag, _)| *known_tag);
    known
}

/// Returns a `'static` copy of `name`, because [`Release`] is `Copy` and cannot own a string. Each
/// distinct name is allocated only once.
fn intern(name: String) -> &'static str {
    static NAMES: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());

    let mut names = NAMES.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(existing) = names.get(name.as_str()) {
        return existing;
    }
    let name: &'static str = name.leak();
    names.insert(name);
    name
}
