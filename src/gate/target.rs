//! The programs that the gate can boot, and the parsing of their names.

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;

use crate::payload::{Release, TestStatus, UnknownRelease};

/// The versions of hashicorp/raft against which the oracle can be built.
pub(crate) const RAFT_VERSIONS: [&str; 4] = ["1.6.1", "1.7.1", "1.7.3", "1.8.0"];

/// A program that the gate boots on the state.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Target {
    /// A Raft-only node: the oracle with this version of hashicorp/raft, without op-conductor.
    Raft(&'static str),
    /// An unmodified release of op-conductor. It is built from source if that is possible, and
    /// otherwise its official image is used.
    Conductor(Release),
    /// The op-conductor image with this name.
    Image(String),
    /// The file with a statically linked op-conductor for Linux, which runs in an empty image.
    Program(PathBuf),
}

/// The error for text that does not name a target.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the error messages describe the fields")]
pub enum ParseTargetError {
    /// The oracle cannot be built against this version of hashicorp/raft.
    #[error("expected raft:<version> with one of {}, found {found:?}", RAFT_VERSIONS.join(", "))]
    Raft { found: String },
    /// The release of op-conductor is unknown.
    #[error(
        "{0}; you can also pass an image as NAME:TAG, a program as ./PATH, raft:<version>, or \
         FROM..TO to --upgrade"
    )]
    Release(#[from] UnknownRelease),
}

impl FromStr for Target {
    type Err = ParseTargetError;

    /// Parses the path of a program, an image name, `latest`, `raft:<version>` or the name of a
    /// release. A path begins with `/`, `./` or `../`, as no other name does.
    fn from_str(text: &str) -> Result<Target, ParseTargetError> {
        if ["/", "./", "../"]
            .iter()
            .any(|start| text.starts_with(start))
        {
            return Ok(Target::Program(text.into()));
        }
        if is_image_reference(text) {
            return Ok(Target::Image(text.to_owned()));
        }
        if text == "latest" {
            return Ok(Target::Conductor(Release::latest()));
        }
        if let Some(version) = text.strip_prefix("raft:") {
            return parse_raft_version(version).map(Target::Raft);
        }
        match text.parse() {
            Ok(release) => Ok(Target::Conductor(release)),
            // A name such as op-conductor:dev can only be an image.
            Err(_) if text.contains(':') && !text.ends_with(':') => {
                Ok(Target::Image(text.to_owned()))
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns whether `text` can only name an image: it has a digest, or it has a tag and a name other
/// than `op-conductor` or `raft`.
fn is_image_reference(text: &str) -> bool {
    if text.contains('@') {
        return true;
    }
    text.rsplit_once(':')
        .is_some_and(|(name, _tag)| !matches!(name, "op-conductor" | "raft"))
}

/// Returns the entry of [`RAFT_VERSIONS`] that `text` names, with or without a leading `v`.
fn parse_raft_version(text: &str) -> Result<&'static str, ParseTargetError> {
    let number = text.trim_start_matches('v');
    RAFT_VERSIONS
        .into_iter()
        .find(|version| *version == number)
        .ok_or_else(|| ParseTargetError::Raft {
            found: text.to_owned(),
        })
}

impl Target {
    /// Returns whether the target runs op-conductor rather than a Raft-only node.
    pub fn has_conductor(&self) -> bool {
        !matches!(self, Target::Raft(_))
    }

    /// Returns the release, if the target is a known release of op-conductor.
    pub fn release(&self) -> Option<Release> {
        match self {
            Target::Conductor(release) => Some(*release),
            Target::Raft(_) | Target::Image(_) | Target::Program(_) => None,
        }
    }

    /// Returns whether the gate builds the target's image, whose command and user therefore say
    /// nothing about a deployment.
    pub(super) fn has_own_image(&self) -> bool {
        match self {
            Target::Raft(_) | Target::Program(_) => true,
            Target::Conductor(release) => release.is_buildable(),
            Target::Image(_) => false,
        }
    }

    /// Returns whether the target is `release`, either by name or as its official image.
    pub(crate) fn is_release(&self, release: &Release) -> bool {
        match self {
            Target::Conductor(own) => own.name == release.name,
            Target::Image(image) => release.images().contains(image),
            Target::Raft(_) | Target::Program(_) => false,
        }
    }

    /// Describes how the binary that the gate builds differs from the upstream release, if it does.
    pub(super) fn describe_build_difference(&self) -> Option<String> {
        let TestStatus::Built {
            with: Some(difference),
            ..
        } = self.release()?.test_status
        else {
            return None;
        };
        Some(format!("{self} is built with {difference}"))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Raft(version) => write!(f, "raft:{version}"),
            Target::Conductor(release) => write!(f, "op-conductor:{}", release.name),
            Target::Image(image) => f.write_str(image),
            Target::Program(path) => path.display().fmt(f),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn canonical_name(text: &str) -> String {
        text.parse::<Target>().unwrap().to_string()
    }

    fn parse_error(text: &str) -> String {
        text.parse::<Target>().unwrap_err().to_string()
    }

    #[test]
    fn all_names_of_a_release_parse_to_one_target() {
        for text in [
            "op-conductor:v0.9.4",
            "v0.9.4",
            "op-conductor:v1.19.0",
            "v1.19.2",
            "op-conductor/v0.9.4",
        ] {
            assert_eq!(canonical_name(text), "op-conductor:v0.9.4");
        }
        assert_eq!("latest".parse(), Ok(Target::Conductor(Release::latest())));
        assert_eq!(canonical_name("raft:1.7.3"), "raft:1.7.3");
        assert_eq!(canonical_name("raft:v1.7.3"), "raft:1.7.3");
    }

    #[test]
    fn error_lists_the_known_versions() {
        assert_eq!(
            parse_error("raft:2"),
            "expected raft:<version> with one of 1.6.1, 1.7.1, 1.7.3, 1.8.0, found \"2\""
        );
        let error = parse_error("v2");
        assert!(error.contains("v0.9.3, v0.9.4"), "{error}");
        for text in ["myfork", "bin/conductor"] {
            let error = parse_error(text);
            assert!(
                error.contains("NAME:TAG") && error.contains("./PATH"),
                "{error}"
            );
        }
    }

    #[test]
    fn path_names_a_program_whatever_it_ends_in() {
        for text in ["./op-conductor", "../bin/v0.9.4", "/opt/a:1", "./a@b"] {
            assert_eq!(text.parse(), Ok(Target::Program(text.into())));
            assert_eq!(canonical_name(text), text);
        }
    }

    #[test]
    fn tag_that_is_not_a_release_names_an_image() {
        for text in ["op-conductor:dev", "op-conductor:latest", "op-conductor:v2"] {
            assert_eq!(text.parse(), Ok(Target::Image(text.to_owned())));
        }
    }
}
