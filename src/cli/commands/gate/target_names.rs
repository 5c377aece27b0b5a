//! The names of targets on the command line. `op-conductor:TAG` can mean a release or a local image,
//! and a path looks like the name of an image.

use std::str::FromStr;

use anyhow::anyhow;

use crate::cli::failure::Failure;
use crate::gate::{self, Target, TargetMeaning, Upgrade};
use crate::payload::Release;

/// The name of the newest release that the program knows.
const LATEST: &str = "latest";

/// A parsed value of a flag, together with the text that the user wrote.
#[derive(Debug, Clone)]
pub(super) struct Spelled<T> {
    pub(super) value: T,
    pub(super) text: String,
}

impl<T: FromStr> FromStr for Spelled<T> {
    type Err = T::Err;

    fn from_str(text: &str) -> Result<Spelled<T>, T::Err> {
        Ok(Spelled {
            value: text.parse()?,
            text: text.to_owned(),
        })
    }
}

impl Spelled<Upgrade> {
    /// Returns the old and the new target, each with the name that the user wrote.
    pub(super) fn sides(&self) -> impl Iterator<Item = (&str, &Target)> {
        self.text
            .splitn(2, "..")
            .zip([&self.value.from, &self.value.to])
    }

    /// Fails if `latest` leaves no upgrade to test. An explicit `A..A` is accepted, because a
    /// pipeline may compare two images that turn out to be the same.
    pub(super) fn refuse_empty(&self) -> Result<(), Failure> {
        let latest = Release::latest();
        let Upgrade { from, to, .. } = &self.value;
        let is_empty = match self.text.split_once("..") {
            Some((_, LATEST)) => {
                from.is_release(&latest)
                    || from.release().is_some_and(|old| old.is_later_than_known())
            }
            Some((LATEST, _)) => to.is_release(&latest),
            _ => false,
        };
        if !is_empty {
            return Ok(());
        }
        let error = anyhow!(
            "--upgrade {} tests no upgrade, because {LATEST} means {}, the newest release that this \
             program knows",
            self.text,
            latest.name
        );
        Err(Failure::new(error).hint(
            "name both releases or their images. To find and test upstream's newest release in a \
             scheduled job, see `explain guides/ci`",
        ))
    }
}

/// Returns the target that `name` means on this Docker daemon, given that it was parsed as `target`.
pub(super) async fn resolve(name: &str, target: &Target) -> Result<Target, Failure> {
    match gate::find_meaning(name, target)
        .await
        .map_err(Failure::new)?
    {
        TargetMeaning::Unique(target) => Ok(target),
        TargetMeaning::Ambiguous { image, release } => {
            let error = anyhow!("{name} names both a local image and a known release");
            Err(Failure::new(error).hint(format!(
                "write {image} to test the local image, or {release} to test the release"
            )))
        }
        TargetMeaning::File => {
            let error = anyhow!("{name} is a file, and no local image");
            Err(Failure::new(error).hint(format!("write ./{name} to test that program")))
        }
    }
}
