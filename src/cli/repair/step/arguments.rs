//! Shell-quoted arguments and placeholders that several suggested commands share.

use std::path::{Path, PathBuf};

use crate::cli::render::output_file::unused_name;
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::payload::Release;
use crate::text::flag_with_value;
use crate::verify::User;

/// The flags with which the operator lists members that no file names.
pub(super) const MEMBER_PLACEHOLDERS: &str = "--nodes ID=HOST:PORT,ID=HOST:PORT,ID=HOST:PORT";

/// The arguments of the current `verify` command that a repeated check must keep.
#[derive(Debug, Default)]
pub(crate) struct VerifyCommand<'a> {
    pub state_dirs: &'a [PathBuf],
    pub expected_file: Option<&'a Path>,
    pub network: Option<&'a str>,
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
        if let Some(network) = self.network {
            command += &format!(" {}", flag_with_value("--network", &shell_quote(network)));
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
pub(super) fn dir_or_placeholder(dir: Option<&Path>) -> String {
    dir.map_or_else(|| "DIR".to_owned(), shell_quote_path)
}

/// Returns an unused name in the working directory for the output of `salvage`.
pub(super) fn salvage_output_dir() -> String {
    unused_name(Path::new(""), "salvaged-state", "")
}

/// Returns the `--only` flag with a leading space, or an empty string for all servers.
pub(super) fn only_flag_suffix(only_server: Option<&str>) -> String {
    match only_server {
        Some(id) => format!(" {}", flag_with_value("--only", &shell_quote(id))),
        None => String::new(),
    }
}

pub(super) fn members_file_flag(file: &Path) -> String {
    format!("--members {}", shell_quote_path(file))
}

/// Quotes a comma-separated list as one argument.
pub(super) fn quote_list(items: &[String]) -> String {
    let mut list = items.join(",");
    // A list without any comma is split at whitespace, which would cut a single item apart.
    if items.len() == 1 && list.contains(char::is_whitespace) {
        list.push(',');
    }
    shell_quote(&list)
}
