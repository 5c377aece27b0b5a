//! Runs a command of an image to its end, in a container that has no network and none of the user's
//! settings.

use bollard::errors::Error as DockerError;

use super::exit::find_reason;
use crate::gate::container::{Container, ContainerSpec, redact_log_line};
use crate::gate::docker::network::Network;
use crate::gate::image::Image;
use crate::gate::{Error, START_TIMEOUT, poll_until};

/// The exit codes with which Docker, a shell and an init program report that a program cannot be
/// executed, and that it is missing.
const NOT_EXECUTABLE_EXIT_CODE: i64 = 126;
const NOT_FOUND_EXIT_CODE: i64 = 127;

/// The result of a command.
pub(in crate::gate) struct TrialRun {
    /// The lines that are not blank.
    pub lines: Vec<String>,
    /// The id of the user that the container ran as.
    pub uid: u64,
    /// The exit code, or `None` if the command did not end in time.
    pub exit_code: Option<i64>,
}

impl TrialRun {
    pub(in crate::gate) fn has_failed(&self) -> bool {
        self.exit_code.is_some_and(|code| code != 0)
    }

    /// Returns whether the image lacks the command's program, or cannot execute it.
    pub(in crate::gate) fn lacks_program(&self) -> bool {
        matches!(
            self.exit_code,
            Some(NOT_EXECUTABLE_EXIT_CODE | NOT_FOUND_EXIT_CODE)
        )
    }

    /// Returns the line that best explains a failure, without its secrets.
    pub(in crate::gate) fn reason(&self) -> String {
        let line = find_reason(&self.lines);
        line.map_or_else(|| "no output".to_owned(), |line| redact_log_line(&line))
    }
}

/// Runs the command of `image` with `arguments`, followed by `--help`.
pub(in crate::gate) async fn run_help(
    image: &Image,
    mut arguments: Vec<String>,
    network: &Network,
) -> Result<TrialRun, Error> {
    arguments.push("--help".to_owned());
    run_trial(image, arguments, network).await
}

/// Runs the command of `image` with `arguments`.
pub(in crate::gate) async fn run_trial(
    image: &Image,
    arguments: Vec<String>,
    network: &Network,
) -> Result<TrialRun, Error> {
    let spec = ContainerSpec {
        image,
        arguments,
        host: None,
        files: &[],
        data_dir: None,
    };
    let container = match Container::start(network, &network.next_name("help"), spec).await {
        Ok(container) => container,
        Err(error) => return describe_refused_command(&error).ok_or(error),
    };
    let exit_code = poll_until(START_TIMEOUT, || container.exit_code()).await?;
    let output = container.unredacted_lines().await?;
    let mut lines = Vec::from_iter(output.into_iter().map(|line| line.text));
    lines.retain(|line| !line.trim().is_empty());
    container.remove().await?;
    Ok(TrialRun {
        lines,
        uid: container.owner.uid,
        exit_code,
    })
}

/// Returns the result that `docker run` has if the engine cannot start the container's program.
///
/// The status of that error differs between engines, but its text is that of runc, which names the
/// program after `exec: `, or that of crun. (moby daemon/errors.go `translateContainerdStartErr`)
fn describe_refused_command(error: &Error) -> Option<TrialRun> {
    let Error::Docker(DockerError::DockerResponseServerError { message, .. }) = error else {
        return None;
    };
    let start = message.find("exec: ").or(message.find("executable file"))?;
    let reason = message[start..].trim_end_matches(": unknown");
    Some(TrialRun {
        lines: vec![reason.to_owned()],
        uid: 0,
        exit_code: Some(NOT_FOUND_EXIT_CODE),
    })
}
