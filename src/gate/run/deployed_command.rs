//! Finds the command with which the deployment starts op-conductor in an image, by trying it.
//!
//! A container's command combines with the image's `ENTRYPOINT` and `CMD` as in Kubernetes and Compose.
//! Only its program is taken. Its script or wrapper never runs, because that could reach the real
//! cluster. A shell is started once with an empty script, and op-conductor is then started directly.
//!
//! | The settings | The tested command |
//! |---|---|
//! | A container without arguments | `ENTRYPOINT` and `CMD` |
//! | A container with only flags | `ENTRYPOINT` |
//! | A container that names op-conductor | That program, after `ENTRYPOINT` unless it is replaced |
//! | A list that names op-conductor | That program, or the image's own command if the image lacks it |
//! | Anything else | The image's own command |
//!
//! A volume counts as the source of a program if it covers any directory of the `PATH` in which the
//! program could be. The volumes that Compose's `volumes_from` adds are not known.

use std::collections::BTreeSet;
use std::path::Path;

use crate::gate::cluster::conductor_image::ConductorImage;
use crate::gate::cluster::trial_run::{run_help, run_trial};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::interface::{AcceptedNames, Change, ChangeStatus};
use crate::gate::settings::{Launch, Program, Settings, program_name};
use crate::gate::{Cause, Error, Target};

/// The `PATH` of a container whose image sets none. (moby oci/defaults.go `DefaultPathEnv`)
const DEFAULT_SEARCH_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// A target's program, and the ways in which its test differs from the deployment.
pub(super) struct DeployedProgram {
    pub program: ConductorImage,
    /// The sentences that say which part of the deployment's command is not tested.
    pub untested: Vec<String>,
    /// The differences that the user has accepted.
    pub accepted: Vec<Change>,
}

/// The reasons why op-conductor was not found.
pub(super) enum SearchError {
    /// The deployment would not start op-conductor with its settings, for this reason.
    CannotStart(String),
    Inconclusive(Error),
}

impl From<Error> for SearchError {
    fn from(error: Error) -> SearchError {
        SearchError::Inconclusive(error)
    }
}

type SearchResult<T> = Result<T, SearchError>;

/// Finds op-conductor in the `image` of `target`, as the deployment with these `settings` does.
pub(super) async fn find_program(
    target: &Target,
    image: Image,
    settings: &Settings,
    accepted: &AcceptedNames,
    network: &Network,
) -> SearchResult<DeployedProgram> {
    let mut search = Search {
        target,
        image: &image,
        settings,
        accepted_names: accepted,
        network,
        untested: Vec::new(),
        accepted: Vec::new(),
    };
    let mut program = search.find().await?;
    program.release = target.release().or(program.release);
    Ok(DeployedProgram {
        program,
        untested: search.untested,
        accepted: search.accepted,
    })
}

struct Search<'a> {
    target: &'a Target,
    image: &'a Image,
    settings: &'a Settings,
    accepted_names: &'a AcceptedNames,
    network: &'a Network,
    untested: Vec<String>,
    accepted: Vec<Change>,
}

impl Search<'_> {
    async fn find(&mut self) -> SearchResult<ConductorImage> {
        let launches = self.settings.launches();
        match self.target {
            Target::Raft(_) => return Ok(ConductorImage::raft_only(self.image.clone())),
            target if target.has_own_image() => {
                if launches
                    .iter()
                    .any(|launch| launch.program != Program::Unnamed)
                {
                    self.untested.push(format!(
                        "the command of {} was not tested, because gate has built the image of \
                         {target}",
                        self.settings.title()
                    ));
                }
                return Ok(self.try_own_command().await?);
            }
            _ => {}
        }
        let Some((first, others)) = launches.split_first() else {
            return Ok(self.try_own_command().await?);
        };
        let program = self.try_launch(first).await?;
        for launch in others {
            let other = self.try_launch(launch).await?;
            if other.version != program.version || other.flag_defaults != program.flag_defaults {
                return Err(self.image_error(Cause::SeveralPrograms).into());
            }
        }
        Ok(program)
    }

    /// Starts the image as it would start without a deployment.
    async fn try_own_command(&self) -> Result<ConductorImage, Error> {
        let Target::Program(path) = self.target else {
            return ConductorImage::from_image(self.image.clone(), self.network).await;
        };
        let help = run_help(self.image, Vec::new(), self.network).await?;
        ConductorImage::from_help(self.image, &help).map_err(|cause| Error::UnusableProgram {
            path: path.clone(),
            reason: match cause {
                Cause::HelpFailed { last_line } => last_line,
                _ => "its --help does not list --raft.server.id".to_owned(),
            },
        })
    }

    /// Starts op-conductor as `launch` does, or else with the image's own command if that is allowed.
    async fn try_launch(&mut self, launch: &Launch) -> SearchResult<ConductorImage> {
        let title = self.settings.title();
        let image = apply_launch(self.image, launch);
        self.check_shell(launch).await?;
        for program in [image.entry_point.first(), image.command_prefix.first()]
            .into_iter()
            .flatten()
        {
            self.check_not_on_volume(program, &image)?;
        }

        let reason = match &launch.program {
            Program::Unnamed => format!("{title} name no program"),
            Program::Unknown => format!("{title} do not show which op-conductor they start"),
            program => match self.try_command(&image, launch).await {
                Err(SearchError::CannotStart(_)) if matches!(program, Program::Listed(_)) => {
                    format!("the image lacks the program that {title} name")
                }
                Err(SearchError::CannotStart(_)) if self.accepts_other_program() => {
                    self.record_accepted(format!("the program of {title} was not tested"));
                    format!("the command of {title} does not start in the image")
                }
                result => return result,
            },
        };
        let program = self.try_own_command().await?;
        self.untested.push(format!(
            "{} was started with the image's own command, because {reason}",
            self.target
        ));
        Ok(program)
    }

    /// Starts op-conductor in `image`, which has the command of `launch`.
    async fn try_command(&self, image: &Image, launch: &Launch) -> SearchResult<ConductorImage> {
        let title = self.settings.title();
        if image.command().is_empty() {
            return Err(SearchError::CannotStart(format!(
                "neither the image nor the container in {title} names a program. Begin the \
                 container's command with op-conductor"
            )));
        }
        let help = run_help(image, Vec::new(), self.network).await?;
        let cause = match ConductorImage::from_help(image, &help) {
            Ok(program) => return Ok(program),
            Err(cause) => cause,
        };
        if help.lacks_program() {
            return Err(SearchError::CannotStart(format!(
                "the image cannot start the program of {title} ({}). Correct the command. If \
                 something other than the image supplies the program, pass {}",
                help.reason(),
                self.accept_flag()
            )));
        }
        if matches!(launch.program, Program::Named(_))
            && let Some(program) = self.try_entry_point_alone(launch).await?
        {
            return Ok(program);
        }
        Err(self.image_error(cause).into())
    }

    /// Fails if the image cannot start the shell of `launch`.
    async fn check_shell(&mut self, launch: &Launch) -> SearchResult<()> {
        let Some(shell) = launch.shell.first() else {
            return Ok(());
        };
        let image = Image {
            command_prefix: launch.shell.clone(),
            ..apply_container(self.image, launch)
        };
        if self.check_not_on_volume(shell, &image)? == Source::Volume {
            return Ok(());
        }
        let run = run_trial(&image, vec!["exit 0".to_owned()], self.network).await?;
        if run.exit_code == Some(0) {
            return Ok(());
        }
        self.try_entry_point_alone(launch).await?;
        Err(SearchError::CannotStart(format!(
            "the image cannot start {shell}, which the command of {} needs ({}). Start \
             op-conductor without a shell, or use an image that has one",
            self.settings.title(),
            run.reason()
        )))
    }

    /// Returns the image's entry point if it is op-conductor itself, and `launch` gives it a program as
    /// its first argument. op-conductor ignores that word and all after it, so `launch` must have no
    /// others.
    async fn try_entry_point_alone(&self, launch: &Launch) -> SearchResult<Option<ConductorImage>> {
        let image = apply_container(self.image, launch);
        if image.entry_point.is_empty() {
            return Ok(None);
        }
        let help = run_help(&image, Vec::new(), self.network).await?;
        let program = ConductorImage::from_help(&image, &help).ok();
        if program.is_some() && launch.has_arguments {
            return Err(SearchError::CannotStart(format!(
                "the image's ENTRYPOINT is op-conductor, which would ignore all arguments of the \
                 container in {}, because they begin with a program. Pass only flags, or replace \
                 the entry point",
                self.settings.title()
            )));
        }
        Ok(program)
    }

    /// Returns where the deployment takes `program` from. Fails for a volume, unless the user has
    /// accepted that.
    fn check_not_on_volume(&mut self, program: &str, image: &Image) -> Result<Source, Error> {
        if !is_on_volume(program, image, &self.settings.mount_points()) {
            return Ok(Source::Image);
        }
        if !self.accepts_other_program() {
            return Err(self.image_error(Cause::ProgramOnVolume {
                program: program.to_owned(),
                accept_flag: self.accept_flag(),
            }));
        }
        self.record_accepted(format!(
            "the deployment takes {program} from a volume, so that file was not tested"
        ));
        Ok(Source::Volume)
    }

    fn accepts_other_program(&self) -> bool {
        self.accepted_names.contains(&program_name())
    }

    fn accept_flag(&self) -> String {
        self.accepted_names.flag_with(&[program_name()])
    }

    fn record_accepted(&mut self, description: String) {
        self.accepted.push(Change {
            name: program_name(),
            status: ChangeStatus::Accepted,
            description,
        });
    }

    fn image_error(&self, reason: Cause) -> Error {
        Error::NoImage {
            image: self.image.name.clone(),
            reason,
        }
    }
}

/// The place from which a container takes a program.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Source {
    Image,
    Volume,
}

/// Returns `image` with the entry point and the directories of the container, and without a `CMD`.
fn apply_container(image: &Image, launch: &Launch) -> Image {
    let mut image = image.clone();
    image.command_prefix.clear();
    if launch.replaces_entry_point {
        image.entry_point.clear();
    }
    if let Some(working_dir) = &launch.working_dir {
        image.working_dir.clone_from(working_dir);
    }
    image.search_path = launch.search_path.clone().or(image.search_path);
    image
}

/// Returns `image` with the command that `launch` gives it, up to op-conductor's flags.
fn apply_launch(image: &Image, launch: &Launch) -> Image {
    let mut deployed = apply_container(image, launch);
    match &launch.program {
        Program::Unnamed | Program::Unknown => return image.clone(),
        Program::ImageCommand => deployed.command_prefix.clone_from(&image.command_prefix),
        Program::EntryPoint => {}
        Program::Named(path) => deployed.command_prefix.push(path.clone()),
        Program::Listed(path) => {
            deployed.entry_point.clear();
            deployed.command_prefix.push(path.clone());
        }
    }
    deployed
}

/// Returns whether one of the `mount_points` covers a place in which a container of `image` looks for
/// `program`.
fn is_on_volume(program: &str, image: &Image, mount_points: &BTreeSet<&str>) -> bool {
    if program.starts_with('-') {
        return false;
    }
    let working_dir = Path::new("/").join(&image.working_dir);
    let directories = if program.contains('/') {
        "."
    } else {
        image.search_path.as_deref().unwrap_or(DEFAULT_SEARCH_PATH)
    };
    directories.split(':').any(|directory| {
        let path = working_dir.join(directory).join(program);
        mount_points
            .iter()
            .any(|point| !point.is_empty() && path.starts_with(point))
    })
}
