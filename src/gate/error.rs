//! Errors that prevent the gate from copying a state, or from starting or querying a cluster.

use std::io;
use std::path::{Path, PathBuf};

use bollard::errors::Error as DockerError;

use crate::durable::IoError;
use crate::raft::Configuration;
use crate::state::{self, dir};

/// The way forward if the command of an image starts another program than op-conductor.
const NAME_THE_PROGRAM: &str = "if the image has op-conductor beside other programs, name it in \
    --conductor-settings: as the container's entry point, or in a list as a last line such as \
    /app/op-conductor, with `export` before each variable";

/// Errors that prevent the gate from copying a state, or from starting or querying a cluster.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the error messages describe the fields")]
pub enum Error {
    /// The state cannot be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// Another program uses a server's directory.
    #[error("{}: locked by another process, such as op-conductor, or the file system does not support locks", path.display())]
    InUse { path: PathBuf },
    /// A server's lock cannot be checked, because of an I/O error or because its log is in another
    /// kind of store. A lock that another process holds is reported as [`Error::InUse`].
    #[error(transparent)]
    Locked(#[from] dir::Error),
    /// The state cannot be copied.
    #[error(transparent)]
    Copy(IoError),
    /// The addresses in the copy cannot be rewritten.
    #[error(transparent)]
    Rename(#[from] crate::restore::Error),
    /// No directory contains a configuration.
    #[error("{}: no directory contains a configuration, so Raft would start without members", path.display())]
    NoMembers { path: PathBuf },
    /// No leader can be elected, because only `present_count` of the voters have a directory in
    /// `path`, which is less than the `quorum`.
    #[error("{}: found state for {present_count} of {voter_count} voters ({quorum} required), so no leader can be elected", path.display())]
    QuorumMissing {
        path: PathBuf,
        present_count: usize,
        voter_count: usize,
        quorum: usize,
    },
    /// No server can win an election.
    #[error("no server can win an election with this state")]
    NoWinner,
    /// No server directory is named after a member.
    #[error("{}: no directory is named after a member ({members})", path.display())]
    NoMemberDirectory { path: PathBuf, members: String },
    /// The Docker daemon is unreachable.
    #[error("cannot connect to Docker ({cause}); start dockerd or set DOCKER_HOST")]
    NoDocker {
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Docker returned an error.
    #[error("docker: {0}")]
    Docker(#[source] DockerError),
    /// An image is missing and cannot be pulled or built.
    #[error("cannot use image {image}: {reason}")]
    NoImage { image: String, reason: Cause },
    /// The file of a target cannot be read.
    #[error("cannot read the program: {reason}")]
    UnreadableProgram { reason: String },
    /// The file of a target does not print op-conductor's help in an empty image.
    #[error(
        "{} does not run as op-conductor in an empty container ({reason}). gate needs a statically \
         linked program for Linux and the Docker host's processor. Build it with CGO_ENABLED=0 \
         GOOS=linux, or test an image that has its libraries",
        path.display()
    )]
    UnusableProgram { path: PathBuf, reason: String },
    /// A temporary file or directory could not be read or written.
    #[error(transparent)]
    Io(#[from] IoError),
    /// An RPC call to a node failed.
    #[error("{node}: {call}")]
    Call {
        node: String,
        call: String,
        source: Cause,
    },
    /// A node with this id was never started.
    #[error("{node} was not started")]
    NotStarted { node: String },
    /// A node exited because the host lacks memory, disk space or a port. `log_line` is the line
    /// that best explains the exit.
    #[error("{node} exited because the host lacks memory, disk space or a port: {log_line}")]
    HostExhausted { node: String, log_line: String },
    /// A container has no published port because it has exited.
    #[error("{node} has exited")]
    Exited { node: String },
    /// A program of the real stack does not respond.
    #[error("{program} did not start; last log line: {last_log_line}")]
    NotServing {
        program: String,
        last_log_line: String,
        cause: Box<Error>,
    },
    /// The state cannot be moved to the test chain.
    #[error("cannot move the state to the test chain: {cause}")]
    ReseedFailed {
        cause: Box<dyn std::error::Error + Send + Sync>,
    },
    /// A member has no address that can be dialled.
    #[error("{node} has no address")]
    NoAddress { node: String },
    /// The event that `what` describes did not happen within `seconds`.
    #[error("timed out after {seconds} s waiting for {what}")]
    Timeout { what: String, seconds: u64 },
    /// The latest command in the state is not a block that this program can decode.
    #[error("cannot decode the unsafe head: {reason}")]
    UndecodableHead { reason: String },
    /// The Docker daemon stopped responding.
    #[error(
        "Docker did not respond for {seconds} s; the next run removes any containers that are left"
    )]
    DockerHangs { seconds: u64 },
    /// The Docker daemon is reachable, but one request got no response in time.
    #[error(
        "a request to Docker timed out; check the load and the disk of the daemon's host, and the connection to it"
    )]
    DockerRequestTimeout,
    /// A check ended with `failure`, but the host had a `fault` that can explain it.
    #[error("{fault}, so this failure may not be the release's: {failure}")]
    HostFault { fault: String, failure: String },
    /// A container runs, but this process cannot connect to its published port.
    #[error(
        "cannot connect to a container's published port ({cause}); if gate runs in a container, \
         give it the host's network, or reach the daemon over TCP"
    )]
    PortUnreachable {
        /// The error of the connection.
        cause: String,
    },
    /// The state is a backup whose files cannot be read.
    #[error(transparent)]
    Backup(#[from] crate::backup::Error),
    /// One container cannot resolve the name of another, or cannot connect to it.
    #[error(
        "the test containers cannot reach each other ({cause}); check that the host's firewall \
         permits traffic within a container network, and upgrade Podman if you use it"
    )]
    PeerUnreachable { cause: String },
    /// The container of a node no longer has the directory with the node's state.
    #[error(
        "the release has moved or removed {path}, the directory of {node}, so gate cannot read its state"
    )]
    DirectoryMissing { node: String, path: String },
    /// The release must have one of upstream's fixes, but the test of that fix has no result.
    #[error("{reason}; to test the release without that result, pass {accept_flag}")]
    FixUntested { reason: String, accept_flag: String },
}

impl From<DockerError> for Error {
    fn from(error: DockerError) -> Error {
        match error {
            DockerError::HyperLegacyError { .. } | DockerError::HyperResponseError { .. } => {
                Error::no_docker(error)
            }
            DockerError::RequestTimeoutError => Error::DockerRequestTimeout,
            _ => Error::Docker(error),
        }
    }
}

impl Error {
    /// Returns whether the state is at fault, so that no release could run it.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Error::NoMembers { .. }
                | Error::QuorumMissing { .. }
                | Error::NoMemberDirectory { .. }
                | Error::NoWinner
        )
    }

    /// Returns whether a call to a node failed, as [`Error::Call`] and [`Error::Exited`] report.
    pub(super) fn is_failed_call(&self) -> bool {
        matches!(self, Error::Call { .. } | Error::Exited { .. })
    }

    /// Returns the user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Error::InUse { .. } => Some("stop the servers first, or pass a backup of the state"),
            Error::QuorumMissing { .. } => Some(
                "pass the directories of all servers, or a backup of one server. If the other \
                 servers are lost, recover the cluster first with `recover plan`",
            ),
            Error::NoMembers { .. } | Error::NoWinner => {
                Some("run `verify` on the state for details")
            }
            _ => None,
        }
    }

    /// Creates the error for an unreachable daemon. Only the root cause is kept, because the outer
    /// errors describe the internals of the HTTP client.
    pub(super) fn no_docker(error: impl std::error::Error) -> Error {
        let mut cause: &dyn std::error::Error = &error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        Error::NoDocker {
            cause: cause.to_string().into(),
        }
    }

    /// Creates the error for a node that has no container.
    pub(super) fn not_started(node: &str) -> Error {
        Error::NotStarted {
            node: node.to_owned(),
        }
    }

    /// Creates the error for a call that returned an unexpected response.
    pub(super) fn unexpected_response(
        node: &str,
        call: &str,
        expected: &'static str,
        found: &dyn ToString,
    ) -> Error {
        let source = Cause::Unexpected {
            expected,
            found: found.to_string(),
        };
        Error::Call {
            node: node.to_owned(),
            call: call.to_owned(),
            source,
        }
    }

    /// Returns [`Error::QuorumMissing`], for a state that has only `present_count` of the voters.
    pub(super) fn quorum_missing(
        path: &Path,
        members: &Configuration,
        present_count: usize,
    ) -> Error {
        Error::QuorumMissing {
            path: path.to_owned(),
            present_count,
            voter_count: members.voters().count(),
            quorum: members.quorum(),
        }
    }

    /// Returns [`Error::NoMemberDirectory`], for a state in which no member has a directory.
    pub(super) fn no_member_directory(path: &Path, members: &Configuration) -> Error {
        let ids: Vec<&str> = members
            .servers
            .iter()
            .map(|server| server.id.as_str())
            .collect();
        Error::NoMemberDirectory {
            path: path.to_owned(),
            members: ids.join(", "),
        }
    }

    /// Returns [`Error::HostExhausted`], for a node that exited for lack of memory, disk space or a
    /// port.
    pub(super) fn host_exhausted(node: &str, log_line: String) -> Error {
        Error::HostExhausted {
            node: node.to_owned(),
            log_line,
        }
    }

    /// Returns [`Error::Exited`], for a node whose container is no longer running.
    pub(super) fn exited(node: &str) -> Error {
        Error::Exited {
            node: node.to_owned(),
        }
    }

    /// Returns [`Error::NotServing`], for a program of the real stack that does not respond after
    /// its start.
    pub(super) fn not_serving(program: &str, last_log_line: String, cause: Error) -> Error {
        Error::NotServing {
            program: program.to_owned(),
            last_log_line,
            cause: cause.into(),
        }
    }
}

/// The cause of a missing image or a failed call.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the error messages describe the fields")]
pub enum Cause {
    /// The registry does not have the image, or is unreachable.
    #[error(
        "the pull failed: {0}; if the registry requires a login, run `docker pull` first; \
         upstream publishes some releases only under images/nexus/"
    )]
    Pull(DockerError),
    /// The `release` cannot be built from source, and upstream's image of it cannot be pulled from
    /// any repository. `nearest` is the closest release that can be built.
    #[error(
        "gate cannot build {release}, and could not pull an official image of it ({pull_errors}); \
         upstream does not publish an image of every release, so pass your own image of it, as \
         `explain guides/test-a-fork` shows, or test the closest buildable release, {nearest}"
    )]
    NotBuildable {
        release: &'static str,
        nearest: &'static str,
        pull_errors: String,
    },
    /// The registry has another image under the tag `name` than the daemon. Either may be newer.
    #[error(
        "the local image differs from the one that the registry has under this tag; to test the \
         local image, pass {local_id} instead of the name; to test the registry's, run \
         `docker pull {name}`, which replaces the local image under that name"
    )]
    TagMoved { name: String, local_id: String },
    /// Go, or the shell that calls it, could not be started.
    #[error("go build could not be started")]
    NoGo(#[from] io::Error),
    /// The local Go build failed.
    #[error("go build failed: {output}")]
    Go { output: String },
    /// The build inside Docker failed.
    #[error("{output}; install Go 1.26 or newer to build without pulling an image")]
    Docker { output: String },
    /// The image does not contain op-conductor.
    #[error(
        "the image's command is not op-conductor, because its --help does not list \
         --raft.server.id; {NAME_THE_PROGRAM}"
    )]
    NotOpConductor,
    /// There was no HTTP response.
    #[error("no response")]
    Http(#[from] ureq::Error),
    /// The call was cancelled.
    #[error("the call was cancelled")]
    GivenUp(#[from] tokio::task::JoinError),
    /// The server returned an error.
    #[error("{message}")]
    Refused { message: String },
    /// The response has an unexpected form.
    #[error("expected {expected}, found {found}")]
    Unexpected {
        expected: &'static str,
        found: String,
    },
    /// The image does not say which program to run.
    #[error("the image has neither an ENTRYPOINT nor a CMD; {NAME_THE_PROGRAM}")]
    NoCommand,
    /// The name of the container's user cannot be resolved.
    #[error("the image's /etc/passwd does not list the user {name}; pass --user with a number")]
    UnknownUser { name: String },
    /// The image's program failed when it was run with `--help`.
    #[error(
        "the image's command is not op-conductor, or cannot be executed on this host \
         ({last_line}); {NAME_THE_PROGRAM}"
    )]
    HelpFailed { last_line: String },
    /// The deployment starts `program` from a volume, and the user has not accepted that.
    #[error(
        "the deployment takes {program} from a volume, and not from the image; pass that file to \
         --target, or pass {accept_flag} to test the image's own op-conductor"
    )]
    ProgramOnVolume {
        program: String,
        accept_flag: String,
    },
    /// The servers of the settings start different op-conductors of one image.
    #[error(
        "the servers start different builds of op-conductor; pass a file with the servers of one \
         build"
    )]
    SeveralPrograms,
}
