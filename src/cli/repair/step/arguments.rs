//! Shell-quoted arguments and placeholders that several suggested commands share.

use std::path::{Path, PathBuf};

use crate::cli::render::output_file::unused_name;
use crate::cli::render::shell;
use crate::cli::render::text::shell_quote_path;
use crate::cli::repair::{MemberAddress, ServerDir};
use crate::payload::Release;
use crate::verify::User;

/// The arguments of the current `verify` command that a repeated check must keep.
#[derive(Debug, Default)]
pub(crate) struct VerifyCommand<'a> {
    pub state_dirs: &'a [PathBuf],
    pub expected_file: Option<&'a Path>,
    pub release: Option<Release>,
    pub is_preflight: bool,
    pub user: Option<&'a User>,
    /// The codes of the findings given to `--ignore`.
    pub ignored_codes: Vec<&'static str>,
}

impl VerifyCommand<'_> {
    /// Returns the command with its directories, but without any other flag.
    pub(crate) fn without_flags(&self) -> String {
        let mut command = "op-conductor-init verify".to_owned();
        for dir in self.state_dirs {
            command += &format!(" {}", shell_quote_path(dir));
        }
        command
    }

    /// Returns the command with all flags that affect its result.
    pub(super) fn with_flags(&self) -> String {
        let mut command = self.without_flags();
        if let Some(file) = self.expected_file {
            command += &format!(" --expect {}", shell_quote_path(file));
        }
        if let Some(release) = &self.release {
            command += &format!(" --for {}", release.name);
        }
        if self.is_preflight {
            command += " --preflight";
        }
        if let Some(user) = self.user {
            command += &format!(" --user {}", user.uid_and_gid());
        }
        for code in &self.ignored_codes {
            command += &format!(" --ignore {code}");
        }
        command
    }
}

/// Returns a quoted directory, or a placeholder if the operator must choose it.
pub(crate) fn dir_or_placeholder(dir: Option<&Path>) -> String {
    dir.map_or_else(|| "DIR".to_owned(), shell_quote_path)
}

/// Returns an unquoted Raft address, or a placeholder if only the operator knows it.
pub(super) fn address_or_placeholder(address: &MemberAddress) -> &str {
    match address {
        MemberAddress::Known(address) => address,
        MemberAddress::NeedsReplacement => "HOST:PORT",
        MemberAddress::NotRecorded => "ADDRESS",
    }
}

/// Returns an unused name in the working directory for the output of `salvage`.
pub(super) fn salvage_output_dir() -> String {
    unused_name(Path::new(""), "salvaged-state", "")
}

/// Returns the command that moves a server's directory aside.
pub(crate) fn move_server_aside_command(dir: &ServerDir) -> String {
    shell::move_aside_command(&dir.path, &dir.id)
}
