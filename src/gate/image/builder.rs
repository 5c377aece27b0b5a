//! Builds an image from a recipe, with the local Go toolchain if there is one, and otherwise inside
//! Docker.

use std::fs::{self, File, TryLockError};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use bollard::query_parameters::BuildImageOptionsBuilder;
use bollard::{Docker, body_try_stream};
use futures_util::StreamExt;
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};

use super::proxies::proxy_arguments;
use super::recipe::Recipe;
use crate::durable::{IoError, temp_dir};
use crate::gate::docker::archive::{ArchiveBuilder, FileOwner};
use crate::gate::docker::with_upload_timeout;
use crate::gate::{Cause, Error, OnProgress};
use crate::text::redact_urls;

/// The interval between two progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The number of output lines that the error of a failed build includes.
const ERROR_CONTEXT_LINE_COUNT: usize = 3;

/// The Dockerfile that compiles the sources inside Docker, for hosts without a recent Go.
/// [`proxy_arguments`] puts the module proxy into `FTP_PROXY`, which Docker does not record.
const MULTI_STAGE_DOCKERFILE: &str = "\
FROM golang:1.26 AS build
LABEL op-conductor-init.managed=true
WORKDIR /oracle
COPY . .
ARG WANTED BINARY
ENV GOFLAGS=-v
RUN GOPROXY=$FTP_PROXY sh build.sh $WANTED && cp bin/$BINARY /main
FROM scratch
LABEL op-conductor-init.managed=true
COPY --from=build /main /main
ENTRYPOINT [\"/main\"]
";

/// Waits until no other process of this program is building an image, and returns the locked file.
///
/// Builds are serialized because each uses all processors, and because the other build may produce
/// the required image. The lock is taken on this program's executable, so no lock file is left
/// behind. Where locking is unsupported, nothing waits.
pub(super) async fn acquire_build_lock(progress: OnProgress<'_>) -> Option<File> {
    let executable = std::env::current_exe().and_then(File::open).ok()?;
    while let Err(TryLockError::WouldBlock) = executable.try_lock() {
        progress("waiting for another build");
        tokio::time::sleep(PROGRESS_INTERVAL).await;
    }
    Some(executable)
}

/// Builds one image and reports the progress.
pub(super) struct ImageBuilder<'a> {
    recipe: &'a Recipe,
    image_name: &'a str,
    progress: OnProgress<'a>,
    compiled_package_count: usize,
    last_progress_at: Instant,
    /// The non-empty lines that the build has printed.
    output: Vec<String>,
}

impl<'a> ImageBuilder<'a> {
    pub(super) fn new(
        recipe: &'a Recipe,
        image_name: &'a str,
        progress: OnProgress<'a>,
    ) -> ImageBuilder<'a> {
        ImageBuilder {
            recipe,
            image_name,
            progress,
            compiled_package_count: 0,
            last_progress_at: Instant::now(),
            output: Vec::new(),
        }
    }

    /// Writes the sources to a temporary directory, and builds the image from them.
    pub(super) async fn build(mut self, docker: &Docker) -> Result<(), Error> {
        let build_dir = temp_dir("gate")?;
        let source_dir = build_dir.path();
        self.recipe
            .write_sources(source_dir)
            .map_err(IoError::context("building in", source_dir))?;

        let context = if has_usable_go(&source_dir.join(self.recipe.module_file())).await {
            let daemon_arch = docker.version().await?.arch;
            self.compile_locally(source_dir, daemon_arch)
                .await
                .map_err(|cause| self.build_error(cause))?;
            binary_context(source_dir, &self.recipe.binary_name)?
        } else {
            source_context(source_dir)?
        };
        self.run_docker_build(docker, context).await
    }

    /// Sends the build context to the daemon, and follows the build until it ends.
    async fn run_docker_build(
        &mut self,
        docker: &Docker,
        context: ArchiveBuilder,
    ) -> Result<(), Error> {
        let body = body_try_stream(context.into_stream()?);
        let mut build_args = proxy_arguments(|name| std::env::var(name).ok());
        build_args.insert("WANTED", self.recipe.build_target.clone());
        build_args.insert("BINARY", self.recipe.binary_name.clone());
        let options = BuildImageOptionsBuilder::new()
            .t(self.image_name)
            .rm(true)
            .forcerm(true)
            .buildargs(&build_args)
            .build();

        let docker = with_upload_timeout(docker);
        let mut updates = docker.build_image(options, None, Some(body));
        while let Some(update) = updates.next().await {
            let update = update.map_err(|error| self.docker_build_error(&error.to_string()))?;
            if let Some(detail) = update.error_detail {
                return Err(self.docker_build_error(&detail.message.unwrap_or_default()));
            }
            for line in update.stream.unwrap_or_default().lines() {
                self.record_output(line);
            }
        }
        Ok(())
    }

    /// Compiles the binary on this host, for Linux and the daemon's architecture.
    async fn compile_locally(
        &mut self,
        source_dir: &Path,
        daemon_arch: Option<String>,
    ) -> Result<(), Cause> {
        let mut child = self.spawn_build_script(source_dir, daemon_arch)?;
        let mut guard = ProcessGroupGuard::new(&child);
        if let Some(stderr) = child.stderr.take() {
            let mut lines = BufReader::new(stderr).lines();
            while let Some(line) = lines.next_line().await? {
                self.record_output(&line);
            }
        }
        let status = child.wait().await?;
        guard.disarm();

        if !status.success() {
            return Err(Cause::Go {
                output: self.last_output_lines(),
            });
        }
        Ok(())
    }

    /// Starts `build.sh` in a new process group, with its standard error piped.
    fn spawn_build_script(
        &self,
        source_dir: &Path,
        daemon_arch: Option<String>,
    ) -> std::io::Result<Child> {
        // Go's temporary files go into the source directory, so that they are removed even if Go is
        // killed.
        let go_temp_dir = source_dir.join("tmp");
        fs::create_dir(&go_temp_dir)?;
        // With -v, Go prints each package as it is compiled.
        let go_flags = format!("{} -v", std::env::var("GOFLAGS").unwrap_or_default());

        let mut command = Command::new("sh");
        command
            .arg("build.sh")
            .arg(&self.recipe.build_target)
            .current_dir(source_dir)
            .process_group(0)
            .env("GOOS", "linux")
            .env("GOTMPDIR", go_temp_dir)
            .env("GOFLAGS", go_flags.trim_start())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        if let Some(arch) = daemon_arch {
            command.env("GOARCH", arch);
        }
        command.spawn()
    }

    /// Stores a line of the build's output, and reports the progress if a message is due.
    fn record_output(&mut self, line: &str) {
        // Docker colours the lines that were written to standard error.
        let uncoloured = line.replace("\u{1b}[91m", "").replace("\u{1b}[0m", "");
        let line = uncoloured.trim();
        if !line.is_empty() {
            let is_package_path = !line.contains([' ', ':']);
            if is_package_path {
                self.compiled_package_count += 1;
            }
            self.output.push(line.to_owned());
        }

        if self.last_progress_at.elapsed() >= PROGRESS_INTERVAL {
            self.last_progress_at = Instant::now();
            (self.progress)(&format!(
                "building {}: {} packages compiled",
                self.recipe.build_target, self.compiled_package_count
            ));
        }
    }

    /// Returns the end of the build's output, joined into one line and without the secrets in URLs.
    fn last_output_lines(&self) -> String {
        let start = self.output.len().saturating_sub(ERROR_CONTEXT_LINE_COUNT);
        redact_urls(&self.output[start..].join("; "))
    }

    fn docker_build_error(&self, message: &str) -> Error {
        self.build_error(Cause::Docker {
            output: format!("{}: {}", redact_urls(message), self.last_output_lines()),
        })
    }

    fn build_error(&self, reason: Cause) -> Error {
        Error::NoImage {
            image: self.image_name.to_owned(),
            reason,
        }
    }
}

/// Returns a build context that contains the locally compiled binary and the oracle's Dockerfile.
fn binary_context(source_dir: &Path, binary_name: &str) -> Result<ArchiveBuilder, Error> {
    let read_error = IoError::context("building in", source_dir);
    let dockerfile = fs::read(source_dir.join("Dockerfile")).map_err(&read_error)?;
    let binary = fs::read(source_dir.join(format!("bin/{binary_name}"))).map_err(&read_error)?;

    let mut context = ArchiveBuilder::new(FileOwner::ROOT)?;
    context.add_files(&[("Dockerfile", &dockerfile), (binary_name, &binary)])?;
    Ok(context)
}

/// Returns a build context that contains the sources and a Dockerfile that compiles them.
fn source_context(source_dir: &Path) -> Result<ArchiveBuilder, Error> {
    let mut context = ArchiveBuilder::new(FileOwner::ROOT)?;
    context.add_directory(".", source_dir)?;
    context.add_files(&[("Dockerfile", MULTI_STAGE_DOCKERFILE.as_bytes())])?;
    Ok(context)
}

/// Returns whether Go is installed, and is recent enough for the go.mod at `module_file`.
///
/// Inside a module, `go version` downloads and reports a newer toolchain if the module needs one.
/// It fails if the download fails, and reports its own version if `GOTOOLCHAIN` forbids the
/// download. (go.dev/doc/toolchain)
async fn has_usable_go(module_file: &Path) -> bool {
    let (Some(directory), Ok(go_mod)) = (module_file.parent(), fs::read_to_string(module_file))
    else {
        return false;
    };
    let mut command = Command::new("go");
    command
        .arg("version")
        .current_dir(directory)
        .kill_on_drop(true);
    command.output().await.is_ok_and(|output| {
        output.status.success()
            && is_recent_enough(&String::from_utf8_lossy(&output.stdout), &go_mod)
    })
}

/// Returns whether the output of `go version` meets the `go` line of `go_mod`. A version that cannot
/// be parsed is assumed to be recent.
fn is_recent_enough(version_output: &str, go_mod: &str) -> bool {
    let required = parse_number_after(go_mod, "\ngo 1.").unwrap_or_default();
    parse_number_after(version_output, "go1.").is_none_or(|minor| minor >= required)
}

fn parse_number_after(text: &str, prefix: &str) -> Option<u32> {
    let (_, rest) = text.split_once(prefix)?;
    rest.split(|c: char| !c.is_ascii_digit())
        .next()?
        .parse()
        .ok()
}

/// Kills a process group when it is dropped, so that a cancelled build leaves no compiler running.
struct ProcessGroupGuard {
    leader: Option<Pid>,
}

impl ProcessGroupGuard {
    /// Guards the process group that `child` leads.
    fn new(child: &Child) -> ProcessGroupGuard {
        let raw_pid = child.id().and_then(|id| i32::try_from(id).ok());
        ProcessGroupGuard {
            leader: raw_pid.and_then(Pid::from_raw),
        }
    }

    /// Cancels the kill, for use after the leader has exited.
    fn disarm(&mut self) {
        self.leader = None;
    }
}

impl Drop for ProcessGroupGuard {
    fn drop(&mut self) {
        if let Some(leader) = self.leader {
            // The group may have exited already.
            let _ = kill_process_group(leader, Signal::KILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use futures_util::FutureExt;

    use super::*;

    #[test]
    fn go_must_be_as_recent_as_the_module_of_the_recipe() {
        for (recipe, version, expected) in [
            (Recipe::stub(), "go1.24.9", false),
            (Recipe::stub(), "go1.25.1", true),
            (Recipe::raft("1.8.0"), "go1.24rc1", false),
            (Recipe::conductor("v1.19.6"), "go1.25.1", false),
            (Recipe::conductor("v1.19.6"), "devel", true),
        ] {
            let oracle = Path::new(env!("CARGO_MANIFEST_DIR")).join("oracle");
            let go_mod = fs::read_to_string(oracle.join(recipe.module_file())).unwrap();
            let output = format!("go version {version} linux/amd64");
            assert_eq!(is_recent_enough(&output, &go_mod), expected, "{version}");
        }
    }

    #[test]
    fn failed_build_does_not_report_the_password_of_a_proxy() {
        let recipe = Recipe::stub();
        let mut builder = ImageBuilder::new(&recipe, "stub", &|_| ());
        builder.record_output(r#"Get "https://ci:hunter2@mirror.example/m/@v/v1.zip": Forbidden"#);
        let error = builder.docker_build_error("invalid proxy ci:hunter2@proxy.example:3128");
        let text = format!("{error:?}");
        assert!(
            text.contains("Forbidden") && !text.contains("hunter2"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn second_build_waits_for_the_first() {
        let has_waited = AtomicBool::new(false);
        let progress: OnProgress<'_> = &|_| has_waited.store(true, Ordering::Relaxed);

        let first_lock = acquire_build_lock(progress).await;
        assert!(first_lock.is_some());
        assert!(!has_waited.load(Ordering::Relaxed));

        assert!(acquire_build_lock(progress).now_or_never().is_none());
        assert!(has_waited.load(Ordering::Relaxed));

        drop(first_lock);
        assert!(acquire_build_lock(&|_| ()).await.is_some());
    }
}
