//! Learns that a container is still running, without a request for each question.
//!
//! The checks ask that about every server whenever they poll, and an inspection costs the daemon and
//! this process more CPU time than the poll itself.

use bollard::Docker;
use futures_util::StreamExt;
use tokio::task::JoinHandle;

/// A request to which the daemon responds when a container is not running. Dropping this value
/// cancels the request.
#[derive(Debug)]
pub(super) struct ExitWatch {
    task: JoinHandle<()>,
}

impl ExitWatch {
    /// Starts to watch the container `name`.
    pub(super) fn start(docker: &Docker, name: &str) -> ExitWatch {
        let mut responses = docker.wait_container(name, None).boxed();
        let task = tokio::spawn(async move {
            responses.next().await;
        });
        ExitWatch { task }
    }

    /// Returns whether the daemon has yet to report an exit. If not, the container may still be
    /// running, because an error or a lost connection also ends the request.
    pub(super) fn is_pending(&self) -> bool {
        !self.task.is_finished()
    }
}

impl Drop for ExitWatch {
    fn drop(&mut self) {
        self.task.abort();
    }
}
