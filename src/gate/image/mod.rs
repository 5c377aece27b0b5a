//! The images that are booted: built from the oracle's sources on first use, or the user's own.

mod recipe;

use std::fs::{File, TryLockError};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt};
use rustix::process::{Pid, Signal, kill_process_group};
use testcontainers::bollard::models::BuildInfo;
use testcontainers::bollard::query_parameters::{
    BuildImageOptionsBuilder, CreateImageOptionsBuilder,
};
use testcontainers::bollard::{Docker, body_try_stream};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

use self::recipe::Recipe;
use super::archive::pack;
use super::cleanup::temp_dir;
use super::network::client;
use super::target::Target;
use super::{Cause, Error, OnProgress};
use crate::durable::IoError;

/// A build says this often how far it is.
const BETWEEN_LINES: Duration = Duration::from_secs(10);

/// Dockerfile by which the daemon builds it, when Go is not installed here.
const MULTI_STAGE: &str = "\
FROM golang:1.26 AS build
LABEL op-conductor-init.managed=true
WORKDIR /oracle
COPY . .
ARG WANTED BINARY
ENV GOFLAGS=-v
RUN sh build.sh $WANTED && cp bin/$BINARY /main
FROM scratch
LABEL op-conductor-init.managed=true
COPY --from=build /main /main
ENTRYPOINT [\"/main\"]
";

/// An image on the daemon, and how to call it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Image {
    /// Its name and tag.
    pub name: String,
    /// Arguments before ours: the command, where an image has no entrypoint.
    pub(super) prefix: Vec<String>,
    /// Number of the user and the group that it runs as.
    pub(super) owner: (u64, u64),
}

impl Image {
    /// The image of a target; built, or pulled, when it isn't there.
    pub async fn of(target: &Target, progress: OnProgress<'_>) -> Result<Image, Error> {
        match target {
            Target::Raft(version) => built(&Recipe::raft(version), progress).await,
            Target::Conductor(release) => {
                check_known(target)?;
                built(&Recipe::conductor(release.name), progress).await
            }
            Target::Image(name) => present(name, progress).await,
        }
    }

    /// The images of op-geth, which plays the L1 too, and of op-node.
    pub(super) async fn stack(progress: OnProgress<'_>) -> Result<[Image; 2], Error> {
        Ok([
            built(&Recipe::stack("op-geth"), progress).await?,
            built(&Recipe::stack("op-node"), progress).await?,
        ])
    }

    /// The image of the stub.
    pub async fn stub(progress: OnProgress<'_>) -> Result<Image, Error> {
        built(&Recipe::stub(), progress).await
    }
}

/// Sees that a target is not a release that nothing here builds: another one would answer for it.
pub(super) fn check_known(target: &Target) -> Result<(), Error> {
    let (Some(release), Some(image)) = (target.release(), target.image_instead()) else {
        return Ok(());
    };
    let nearest = release.tried.stand_in().unwrap_or_default();
    let reason = Cause::NotServed {
        release: release.name,
        nearest,
        image,
    };
    Err(Error::NoImage {
        image: target.to_string(),
        reason,
    })
}

/// The user's image, from the daemon or its registry.
async fn present(name: &str, progress: OnProgress<'_>) -> Result<Image, Error> {
    let docker = client().await?;
    if docker.inspect_image(name).await.is_err() {
        progress(&format!("pulling {name}"));
        let options = CreateImageOptionsBuilder::new().from_image(name);
        // Without a tag the daemon would pull all of them.
        let has_tag = name.contains('@')
            || name
                .rsplit('/')
                .next()
                .is_some_and(|last| last.contains(':'));
        let options = if has_tag {
            options.build()
        } else {
            options.tag("latest").build()
        };
        let pulled = docker
            .create_image(Some(options), None, None)
            .try_for_each(|_| async { Ok(()) })
            .await;
        pulled.map_err(|error| Error::NoImage {
            image: name.to_owned(),
            reason: Cause::Pull(error),
        })?;
    }
    inspect(&docker, name).await
}

async fn inspect(docker: &Docker, name: &str) -> Result<Image, Error> {
    let config = docker.inspect_image(name).await?.config.unwrap_or_default();
    let has_entrypoint = config
        .entrypoint
        .is_some_and(|entrypoint| !entrypoint.is_empty());
    let prefix = if has_entrypoint {
        Vec::new()
    } else {
        config.cmd.unwrap_or_default()
    };
    Ok(Image {
        name: name.to_owned(),
        prefix,
        owner: owner(&config.user.unwrap_or_default()),
    })
}

/// `uid:gid` as numbers; names mean nothing outside the image, and are taken for root.
fn owner(user: &str) -> (u64, u64) {
    let (uid, gid) = user.split_once(':').unwrap_or((user, ""));
    (uid.parse().unwrap_or(0), gid.parse().unwrap_or(0))
}

/// An image of ours, whose tag ends in the hash of its sources.
async fn built(recipe: &Recipe, progress: OnProgress<'_>) -> Result<Image, Error> {
    let name = format!("op-conductor-init/{}-{}", recipe.tag, recipe.hash());
    let docker = client().await?;
    if let Ok(image) = inspect(&docker, &name).await {
        return Ok(image);
    }
    let _turn = turn(progress).await;
    if docker.inspect_image(&name).await.is_err() {
        progress(&format!(
            "building {}; the first build can take several minutes",
            recipe.wanted
        ));
        Build {
            recipe,
            progress,
            packages: 0,
            told: Instant::now(),
            said: Vec::new(),
        }
        .run(&docker, &name)
        .await?;
    }
    inspect(&docker, &name).await
}

/// Waits until no other build of this program runs, in any process: each uses all processors, and
/// may make the image that is wanted. The lock is on the program's own file, so nothing is left
/// behind; where there are no locks, nobody waits.
async fn turn(progress: OnProgress<'_>) -> Option<File> {
    let program = std::env::current_exe().and_then(File::open).ok()?;
    while let Err(TryLockError::WouldBlock) = program.try_lock() {
        progress("waiting for another build");
        tokio::time::sleep(BETWEEN_LINES).await;
    }
    Some(program)
}

/// The build of one image.
struct Build<'a> {
    recipe: &'a Recipe,
    progress: OnProgress<'a>,
    packages: usize,
    /// When it last said how far it is.
    told: Instant,
    said: Vec<String>,
}

impl Build<'_> {
    async fn run(mut self, docker: &Docker, name: &str) -> Result<(), Error> {
        let (directory, Recipe { wanted, binary, .. }) = (temp_dir()?, self.recipe);
        let (path, fail) = (directory.path(), |reason| Error::NoImage {
            image: name.to_owned(),
            reason,
        });
        self.recipe
            .write(path)
            .map_err(IoError::when("building in", path))?;
        let context = if has_go().await {
            self.compile(path, docker.version().await?.arch)
                .await
                .map_err(fail)?;
            let read = |file: &str| {
                std::fs::read(path.join(file)).map_err(IoError::when("building in", path))
            };
            pack(
                (0, 0),
                None,
                &[
                    ("Dockerfile", &read("Dockerfile")?),
                    (binary, &read(&format!("bin/{binary}"))?),
                ],
            )?
        } else {
            pack(
                (0, 0),
                Some((".", path)),
                &[("Dockerfile", MULTI_STAGE.as_bytes())],
            )?
        };
        let arguments = [("WANTED", wanted), ("BINARY", binary)].into();
        let options = BuildImageOptionsBuilder::new()
            .t(name)
            .rm(true)
            .forcerm(true)
            .buildargs(&arguments)
            .build();
        let mut output = docker.build_image(options, None, Some(body_try_stream(context)));
        while let Some(step) = output.next().await {
            let error = match step {
                Ok(BuildInfo {
                    stream,
                    error_detail: None,
                    ..
                }) => {
                    stream
                        .unwrap_or_default()
                        .lines()
                        .for_each(|line| self.says(line));
                    continue;
                }
                Ok(BuildInfo {
                    error_detail: Some(detail),
                    ..
                }) => detail.message.unwrap_or_default(),
                Err(error) => error.to_string(),
            };
            return Err(fail(Cause::Docker {
                output: format!("{error}: {}", self.last_lines()),
            }));
        }
        Ok(())
    }

    /// Builds the binary here, for the daemon's processor.
    async fn compile(&mut self, directory: &Path, arch: Option<String>) -> Result<(), Cause> {
        // Go's own scratch goes with the directory, also when it is killed.
        let scratch = directory.join("tmp");
        std::fs::create_dir(&scratch)?;
        let mut command = Command::new("sh");
        command
            .arg("build.sh")
            .arg(&self.recipe.wanted)
            .current_dir(directory)
            .process_group(0);
        command
            .env("GOOS", "linux")
            .env("GOTMPDIR", scratch)
            .envs(arch.map(|arch| ("GOARCH", arch)));
        // Each package as it is compiled.
        command.env(
            "GOFLAGS",
            format!("{} -v", std::env::var("GOFLAGS").unwrap_or_default()).trim_start(),
        );
        let mut child = command
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()?;
        let mut group = Group(
            child
                .id()
                .and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)),
        );
        if let Some(mut lines) = child
            .stderr
            .take()
            .map(|stderr| BufReader::new(stderr).lines())
        {
            while let Some(line) = lines.next_line().await? {
                self.says(&line);
            }
        }
        let status = child.wait().await?;
        group.0 = None;
        if status.success() {
            Ok(())
        } else {
            Err(Cause::Go {
                output: self.last_lines(),
            })
        }
    }

    /// A line of the build: with -v, Go prints the path of each package that it compiles.
    fn says(&mut self, line: &str) {
        // Docker colours what went to standard error.
        let line = line
            .replace("\u{1b}[91m", "")
            .replace("\u{1b}[0m", "")
            .trim()
            .to_owned();
        self.packages += usize::from(!line.is_empty() && !line.contains([' ', ':']));
        self.said.extend(Some(line).filter(|line| !line.is_empty()));
        if self.told.elapsed() >= BETWEEN_LINES {
            self.told = Instant::now();
            (self.progress)(&format!(
                "building {}: {} packages compiled",
                self.recipe.wanted, self.packages
            ));
        }
    }

    /// The end of what it said, in one line.
    fn last_lines(&self) -> String {
        self.said[self.said.len().saturating_sub(3)..].join("; ")
    }
}

/// Whether Go is here, and fetches by itself the newer one that the sources want.
/// (go.dev/doc/toolchain: from 1.21 on)
async fn has_go() -> bool {
    let Ok(output) = Command::new("go").arg("version").output().await else {
        return false;
    };
    let said = String::from_utf8_lossy(&output.stdout);
    let minor = said
        .split_once("go1.")
        .and_then(|(_, rest)| rest.split(['.', ' ']).next()?.parse::<u32>().ok());
    output.status.success() && minor.is_none_or(|minor| minor >= 21)
}

/// Ends a build and what it started, when it is given up.
struct Group(Option<Pid>);

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(leader) = self.0 {
            // It may have ended by itself.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_second_build_waits_for_the_first() {
        let waited = std::sync::atomic::AtomicBool::new(false);
        let progress = |_: &str| waited.store(true, std::sync::atomic::Ordering::Relaxed);
        let first = turn(&progress).await;
        assert!(first.is_some() && !waited.load(std::sync::atomic::Ordering::Relaxed));
        assert!(
            futures_util::FutureExt::now_or_never(turn(&progress)).is_none() && waited.into_inner()
        );
        drop(first);
        assert!(turn(&|_| ()).await.is_some());
    }

    #[test]
    fn files_belong_to_the_user_of_the_image() {
        assert_eq!(owner(""), (0, 0));
        assert_eq!(owner("65532:100"), (65532, 100));
        assert_eq!(owner("1000"), (1000, 0));
        assert_eq!(owner("nobody"), (0, 0));
    }
}
