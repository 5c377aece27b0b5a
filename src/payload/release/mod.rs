//! The releases of op-conductor: how people call them, what is in them, and which payloads they
//! read.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fmt;
use std::str::FromStr;
use std::sync::{Mutex, PoisonError};

use super::Version;

/// A release of op-conductor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct Release {
    /// Its name, such as `v0.9.4`; where no release has this code, the tag of the mono-repo's Go
    /// module.
    pub name: &'static str,
    /// Month in which it appeared, as in `2026-05`, or `by 2026-11` when it was in use then and
    /// its notes weren't found.
    pub date: &'static str,
    /// Other releases, and tags of the mono-repo's Go module, with the same code of op-conductor,
    /// or with differences that state and elections don't depend on.
    pub also: &'static [&'static str],
    /// The version of hashicorp/raft.
    pub raft: &'static str,
    /// The release of bbolt that writes its stores.
    pub store: &'static str,
    /// The forms of payload that its state machine decodes.
    pub reads: &'static [Version],
    /// Whether it was built and run on generated state, and from what.
    pub tried: Tried,
    /// Known faults, as far as they concern the state of a cluster.
    pub faults: &'static [&'static str],
}

/// Way in which a release was tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Tried {
    /// It was built and run.
    Built {
        /// Tag of the Go module that it is built from.
        module: &'static str,
        /// Differences from the release, besides its version.
        with: Option<&'static str>,
    },
    /// No notes say what is in it, so it is taken to have the code of the release before it.
    Before {
        /// Name of that release, which was built and run.
        release: &'static str,
    },
    /// The releases before and after it read different payloads, so nobody knows which ones it
    /// reads.
    Between {
        /// Name of the older one, which was built and run.
        release: &'static str,
    },
    /// It can't be built: no module that is served has its code, or its op-geth isn't served.
    Like {
        /// Name of the release that is nearest and was tried.
        release: &'static str,
    },
}

impl Tried {
    /// Way in which it was tried, in a few words.
    pub fn words(&self) -> String {
        match self {
            Tried::Built { .. } => "tested on generated state".to_owned(),
            Tried::Before { release } => {
                format!("not tested; assumed to behave like the previous release, {release}")
            }
            Tried::Between { release } => {
                format!(
                    "not tested; {release} supports fewer payload versions, and later releases support these"
                )
            }
            Tried::Like { release } => {
                format!("not tested; assumed to behave like the closest known release, {release}")
            }
        }
    }

    /// Name of the release that stands for it, when it wasn't tried itself.
    pub const fn stand_in(&self) -> Option<&'static str> {
        match self {
            Tried::Built { .. } => None,
            Tried::Before { release } | Tried::Between { release } | Tried::Like { release } => {
                Some(release)
            }
        }
    }
}

const V3: &[Version] = &[Version::V3];
const V3_V4: &[Version] = &[Version::V3, Version::V4];
/// raft takes a snapshot of a state machine that holds no payload: nil pointer.
/// (consensus/raft_fsm.go Persist, the same in all of them)
const EMPTY_SNAPSHOT: &str =
    "crashes at the first snapshot if no block has been committed (optimism #13363)";
const V3_ONLY: &str = "supports only Ecotone payloads (V3), so it does not sequence on an Isthmus unsafe head (V4) and does not log \
     the reason";

/// The releases, oldest first. What came before Ecotone has no beacon root, and none of them reads
/// it. (op-conductor/consensus/raft_fsm.go unmarshalSSZ of each tag; the release notes for dates
/// and names)
pub const RELEASES: [Release; 10] = [
    Release {
        also: &["v0.0.1", "v0.1.0", "v1.9.3", "v1.10.0"],
        raft: "1.7.1",
        reads: V3,
        faults: &[V3_ONLY, EMPTY_SNAPSHOT],
        ..usual("v0.1.0-rc.1", "2024-10", built("v1.9.3", None))
    },
    Release {
        also: &["v1.11.0", "v1.11.2"],
        raft: "1.7.2",
        ..usual(
            "v1.12.2",
            "2025-03",
            built("v1.12.2", Some("op-geth v1.101605.0-synctest.1")),
        )
    },
    Release {
        also: &["v0.7.0", "v0.7.1"],
        raft: "1.7.2",
        ..usual(
            "v0.5.1-rc.3",
            "2025-05",
            Tried::Before { release: "v1.12.2" },
        )
    },
    Release {
        also: &["v1.13.7"],
        ..usual("v0.7.3", "2025-09", built("v1.13.7", None))
    },
    Release {
        also: &["v0.8.0", "v1.14.3"],
        ..usual("v0.9.0", "2025-10", Tried::Like { release: "v0.9.3" })
    },
    usual("v0.9.2", "by 2026-03", Tried::Like { release: "v0.9.3" }),
    Release {
        also: &["v1.16.10"],
        ..usual(
            "v0.9.3",
            "2026-03",
            built("v1.16.10", Some("op-geth v1.101701.0")),
        )
    },
    Release {
        also: &["v1.19.0", "v1.19.1", "v1.19.2"],
        store: "bbolt 1.3.6",
        ..usual("v0.9.4", "2026-05", built("v1.19.0", None))
    },
    Release {
        also: &["v1.19.5"],
        store: "bbolt 1.3.6",
        ..usual(
            "v1.19.6",
            "2026-09",
            built("v1.19.6", Some("an empty list of well-known chains")),
        )
    },
    Release {
        store: "bbolt 1.3.6",
        ..usual("v0.9.6", "by 2026-11", Tried::Like { release: "v1.19.6" })
    },
];

/// A release with what most of them have.
const fn usual(name: &'static str, date: &'static str, tried: Tried) -> Release {
    let faults = &[EMPTY_SNAPSHOT];
    Release {
        name,
        date,
        also: &[],
        raft: "1.7.3",
        store: "bbolt 1.3.5",
        reads: V3_V4,
        tried,
        faults,
    }
}

const fn built(module: &'static str, with: Option<&'static str>) -> Tried {
    Tried::Built { module, with }
}

/// Repository with the images of all releases. (the notes of each release)
const IMAGES: &str = "us-docker.pkg.dev/oplabs-tools-artifacts/images/op-conductor";

/// The name is not that of a release.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expected a release of op-conductor, but found {found:?} (known releases: {})", RELEASES.map(|release| release.name).join(", "))]
#[non_exhaustive]
pub struct UnknownRelease {
    /// The name that was asked for.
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
    /// The release of this name or module tag, with or without its `v`. What is before it in the
    /// name of an image or of a repository's tag doesn't count, nor does the digest behind it.
    ///
    /// A release that isn't in [`RELEASES`] is taken for the one before it there;
    /// [`Release::tried`] says so.
    pub fn find(name: &str) -> Option<Release> {
        let (name, _digest) = name.split_once('@').unwrap_or((name, ""));
        let (image, tag) = name
            .rsplit_once([':', '/'])
            .unwrap_or(("op-conductor", name));
        let number =
            Number::parse(&tag.to_ascii_lowercase()).filter(|_| image.ends_with("op-conductor"))?;
        let names = RELEASES
            .into_iter()
            .flat_map(|release| release.names().map(move |name| (name, release)));
        let known = names.filter_map(|(name, release)| Some((Number::parse(name)?, release)));
        let mut line: Vec<(Number, Release)> = known
            .filter(|(known, _)| known.is_module() == number.is_module())
            .collect();
        line.sort_by_key(|(known, _)| *known);
        let place = line.iter().rposition(|(known, _)| *known <= number)?;
        let (nearest, release) = line[place];
        // An image has the name that was asked for.
        let (name, also) = (kept(number.to_string()), [].as_slice());
        if nearest == number {
            let is_same = number.is_module() || matches!(release.tried, Tried::Built { .. });
            return Some(if is_same {
                release
            } else {
                Release {
                    name,
                    also,
                    ..release
                }
            });
        }
        let next = line.get(place + 1).map(|(_, next)| *next);
        let tried = match (release.tried, next) {
            (_, None) => Tried::Like {
                release: release.tried.stand_in().unwrap_or(release.name),
            },
            (_, Some(next)) if next.reads != release.reads => {
                let tried = Tried::Between {
                    release: release.name,
                };
                return Some(Release {
                    name,
                    also,
                    date: "unknown",
                    reads: next.reads,
                    tried,
                    ..release
                });
            }
            (Tried::Built { .. }, _) => Tried::Before {
                release: release.name,
            },
            (other, _) => other,
        };
        Some(Release {
            name,
            also,
            date: "unknown",
            tried,
            ..release
        })
    }

    /// The newest that has a name of its own and can be built.
    pub const fn newest() -> Release {
        // A constant can't look for it, so a test does.
        RELEASES[7]
    }

    /// The release that is built for it: itself, or the one that it is taken for; none when it
    /// can't be built.
    pub fn built(&self) -> Option<Release> {
        match self.tried {
            Tried::Built { .. } => Some(*self),
            Tried::Before { release } => Release::find(release),
            Tried::Between { .. } | Tried::Like { .. } => None,
        }
    }

    /// Name of its image in the registry of those who make it.
    pub fn image(&self) -> String {
        format!("{IMAGES}:{}", self.name)
    }

    /// Its name and the others that it has.
    fn names(self) -> impl Iterator<Item = &'static str> {
        [self.name].into_iter().chain(self.also.iter().copied())
    }

    /// Whether it decodes payloads of this form.
    pub fn can_read(&self, version: Version) -> bool {
        self.reads.contains(&version)
    }

    /// The oldest release that decodes this form; those after it do too.
    pub fn first_that_reads(version: Version) -> Option<Release> {
        RELEASES
            .into_iter()
            .find(|release| release.can_read(version))
    }

    /// The releases that decode this form, in words: `v0.5.1-rc.3 and later`.
    pub fn that_read(version: Version) -> String {
        let mut names = RELEASES
            .into_iter()
            .filter(|release| release.can_read(version))
            .flat_map(Release::names);
        // A release of op-conductor, not a tag of the module that it is part of.
        let first =
            names.find(|name| Number::parse(name).is_some_and(|number| !number.is_module()));
        first.map_or_else(|| "none".to_owned(), |name| format!("{name} and later"))
    }
}

/// Name of a release, as numbers. Their order is that of the releases.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Number {
    parts: [u32; 3],
    /// N of `-rc.N`; [`RELEASED`] without one.
    candidate: u32,
}

/// After all candidates.
const RELEASED: u32 = u32::MAX;

impl Number {
    /// `v0.9.4`, `0.9.4` or `v0.10.0-rc.1`. op-conductor's own numbers begin with 0, and those of
    /// the module with 1.
    fn parse(name: &str) -> Option<Number> {
        let name = name.strip_prefix('v').unwrap_or(name);
        let (release, candidate) = name.split_once("-rc.").unwrap_or((name, ""));
        let candidate = if release == name {
            RELEASED
        } else {
            candidate.parse().ok()?
        };
        let parts = release
            .split('.')
            .map(|part| part.parse().ok())
            .collect::<Option<Vec<u32>>>()?;
        let parts: [u32; 3] = parts.try_into().ok()?;
        (parts[0] < 2).then_some(Number { parts, candidate })
    }

    /// Whether it is a tag of the mono-repo's Go module.
    const fn is_module(self) -> bool {
        self.parts[0] > 0
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.parts;
        write!(f, "v{major}.{minor}.{patch}")?;
        if self.candidate == RELEASED {
            Ok(())
        } else {
            write!(f, "-rc.{}", self.candidate)
        }
    }
}

/// A name that isn't in the table, for as long as the program runs: one copy of each that was asked
/// for.
fn kept(name: String) -> &'static str {
    static KEPT: Mutex<BTreeSet<&'static str>> = Mutex::new(BTreeSet::new());
    let mut kept = KEPT.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = kept.get(name.as_str()) {
        return known;
    }
    let name: &'static str = name.leak();
    kept.insert(name);
    name
}
