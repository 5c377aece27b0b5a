//! Runs one line of a `.commands` file on the files that a release stored, and observes its
//! effects.

use std::fs;
use std::io::Cursor;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime};

use tempfile::NamedTempFile;

use super::conductor::{self, Chain};
use crate::common::output::Capture;
use crate::common::program::launcher;
use crate::common::simulated_cluster::{Layout, Process};
use crate::common::state::{COPY_MARK, FileTree, read_file_tree, without_copy_time};
use crate::common::temp_dir;
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::site::Site;
use crate::handover::Network;

/// The result of a line. The status and the output are those of the last command that ran.
#[derive(Default)]
pub(super) struct LineResult {
    pub(super) status: i32,
    pub(super) stdout: String,
    pub(super) first_error_line: String,
    /// The paths that were created or modified, and the removed paths with the prefix `-`.
    pub(super) changed_files: FileTree,
}

impl LineResult {
    /// Returns whether both results are equal, apart from standard error and measured times.
    pub(super) fn has_same_effect(&self, other: &LineResult) -> bool {
        self.status == other.status
            && self.stable_lines().eq(other.stable_lines())
            && self.changed_files == other.changed_files
    }

    /// Returns the lines of standard output, without those that hold the time of a handover's step.
    fn stable_lines(&self) -> impl Iterator<Item = &str> {
        self.stdout
            .split_inclusive('\n')
            .filter(|line| !line.trim_start().starts_with("\"elapsed_ms\":"))
    }
}

/// Runs the commands of `line`, which are joined by `&&`, in a new directory with files from
/// `archive`.
pub(super) fn replay_line(program: &str, archive: &[u8], line: &str) -> LineResult {
    // The recorded result of a preflight check includes the error about a volume in memory.
    let dir = if cfg!(target_os = "linux") && line.to_lowercase().contains("preflight") {
        tempfile::tempdir_in("/dev/shm").unwrap()
    } else {
        temp_dir()
    };
    unpack_named_directories(archive, dir.path(), line);
    repair_journal_inodes(dir.path());
    let before = read_file_tree(dir.path());
    let mocks = Mocks::start(line);

    let mut result = LineResult::default();
    for text in mocks.insert_urls(line).split(" && ") {
        let output = parse_command(program, dir.path(), text).capture_lossy();
        let stderr = normalize_output(&output.stderr, dir.path(), &mocks);
        result.status = output.exit_code();
        result.stdout = mask_timestamps(&normalize_output(&output.stdout, dir.path(), &mocks));
        stderr
            .lines()
            .next()
            .unwrap_or_default()
            .clone_into(&mut result.first_error_line);
        if result.status != 0 {
            break;
        }
    }

    result.changed_files = diff_trees(&before, &read_file_tree(dir.path()));
    result
}

/// Removes the temporary directory from the output, and replaces the URL of each mock with its
/// placeholder.
fn normalize_output(output: &str, dir: &Path, mocks: &Mocks) -> String {
    let mut text = output.replace(dir.to_str().unwrap(), "");
    for (placeholder, url) in &mocks.urls {
        text = text.replace(url, placeholder);
    }
    text
}

/// Returns the changes in the form of [`LineResult::changed_files`]. The content of a removed
/// directory is not listed.
fn diff_trees(before: &FileTree, after: &FileTree) -> FileTree {
    let mut changes = FileTree::new();
    for (path, content) in after {
        if before.get(path) == Some(content) {
            continue;
        }
        // A file with a timestamp in its path may contain timestamps too, so its content is
        // ignored.
        let masked_path = mask_timestamps(path);
        let content = if masked_path != *path {
            Vec::new()
        } else if path.ends_with(COPY_MARK) {
            without_copy_time(content)
        } else {
            content.clone()
        };
        changes.insert(masked_path, content);
    }

    for path in before.keys() {
        if path.is_empty() || after.contains_key(path) {
            continue;
        }
        // The path of a directory ends with a slash.
        let parent_len = path[..path.len() - 1]
            .rfind('/')
            .map_or(0, |slash| slash + 1);
        if parent_len == 0 || after.contains_key(&path[..parent_len]) {
            changes.insert(format!("-{path}"), Vec::new());
        }
    }
    changes
}

/// Builds the process for one command of a line: `[NAME=VALUE]... ARGUMENT... [< FILE]`.
pub(super) fn parse_command(program: &str, dir: &Path, text: &str) -> Command {
    let (text, stdin) = match text.split_once(" < ") {
        Some((text, file)) => (text, Stdio::from(fs::File::open(dir.join(file)).unwrap())),
        None => (text, Stdio::null()),
    };
    let tokens: Vec<&str> = text.split_whitespace().collect();
    let variables: Vec<(&str, &str)> = tokens
        .iter()
        .map_while(|token| token.split_once('='))
        .collect();
    let arguments = tokens[variables.len()..]
        .iter()
        .map(|token| expand_wildcard(dir, token));
    let mut command = launcher(program);
    command
        .current_dir(dir)
        .args(arguments)
        .envs(variables)
        .stdin(stdin);
    command
}

fn expand_wildcard(dir: &Path, argument: &str) -> String {
    let Some((parent, prefix)) = argument
        .strip_suffix('*')
        .and_then(|pattern| pattern.rsplit_once('/'))
    else {
        return argument.to_owned();
    };
    let names = fs::read_dir(dir.join(parent))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let name = names
        .filter(|name| name.starts_with(prefix))
        .max()
        .unwrap_or_else(|| panic!("nothing matches {argument}"));
    format!("{parent}/{name}")
}

/// The mock servers for the placeholders of a line, such as `{client}`.
struct Mocks {
    /// Each placeholder with the URL of its server.
    urls: Vec<(&'static str, String)>,
    /// The mocks for `handover` stop when this is dropped.
    _network: Option<Network>,
    /// The file of `{members}` is deleted when this is dropped.
    _members_file: Option<NamedTempFile>,
    /// The cluster of `{site}` stops when this is dropped.
    _site: Option<Site>,
}

impl Mocks {
    /// Starts a server on loopback for each placeholder in `line`.
    fn start(line: &str) -> Mocks {
        const HANDOVER_PLACEHOLDERS: [&str; 4] =
            ["{sequencer}", "{op-node}", "{op-conductor}", "{follower}"];

        let mut urls = Vec::new();
        if line.contains("{client}") {
            urls.push(("{client}", start_client_at(BLOCK_100)));
        }
        if line.contains("{producing}") {
            urls.push(("{producing}", conductor::start(Chain::Producing)));
        }
        if line.contains("{halted}") {
            urls.push(("{halted}", conductor::start(Chain::Halted)));
        }
        if line.contains("{behind}") {
            urls.push(("{behind}", conductor::start_behind()));
        }

        let site = line
            .contains("{site")
            .then(|| Site::start(Layout::Localhost));
        urls.extend(site.iter().flat_map(site_placeholders));

        let mut members_file = None;
        if line.contains("{members}") {
            let file = write_members_file(&conductor::start(Chain::Producing));
            urls.push(("{members}", file.path().to_str().unwrap().to_owned()));
            members_file = Some(file);
        }

        let mut network = None;
        if HANDOVER_PLACEHOLDERS
            .iter()
            .any(|placeholder| line.contains(placeholder))
        {
            let started = Network::new();
            urls.extend(HANDOVER_PLACEHOLDERS.into_iter().zip(started.urls.clone()));
            network = Some(started);
        }
        Mocks {
            urls,
            _network: network,
            _members_file: members_file,
            _site: site,
        }
    }

    /// Replaces each placeholder in `line` with the URL of its server.
    fn insert_urls(&self, line: &str) -> String {
        let mut line = line.to_owned();
        for (placeholder, url) in &self.urls {
            line = line.replace(placeholder, url);
        }
        line
    }
}

/// Returns each placeholder of `site` with its value.
fn site_placeholders(site: &Site) -> Vec<(&'static str, String)> {
    let config = site.dir.path().join("config.toml");
    let mut placeholders = vec![
        ("{site}", config.display().to_string()),
        ("{site-b-node}", site.cluster.url(Process::Node(1))),
        ("{site-d-node}", site.cluster.url(Process::Node(3))),
    ];
    let names = ["{site-a}", "{site-b}", "{site-c}", "{site-d}"];
    for (name, server) in names.into_iter().zip(&site.cluster.state().world.servers) {
        placeholders.push((name, server.raft_address.clone()));
    }
    placeholders
}

/// Writes a config.toml of op-conductor-ops for the mock at `url`, which also serves as op-node.
fn write_members_file(url: &str) -> NamedTempFile {
    let raft_address = url.trim_start_matches("http://");
    let config = format!(
        "[networks.main]\nsequencers = ['a']\n[sequencers.a]\nraft_addr = '{raft_address}'\n\
         voting = true\nconductor_rpc_url = '{url}'\nnode_rpc_url = '{url}'\n"
    );
    let file = NamedTempFile::with_suffix(".toml").unwrap();
    fs::write(&file, config).unwrap();
    file
}

/// Replaces each run of digits with one zero, in every token that has enough digits to be a
/// timestamp.
fn mask_timestamps(text: &str) -> String {
    const TIMESTAMP_DIGITS: usize = 14;

    let mut masked = String::new();
    for token in text.split_inclusive([' ', '/', '"', '\n']) {
        if token.bytes().filter(u8::is_ascii_digit).count() < TIMESTAMP_DIGITS {
            masked += token;
            continue;
        }
        let mut zeroed = token.replace(|character: char| character.is_ascii_digit(), "0");
        while zeroed.contains("00") {
            zeroed = zeroed.replace("00", "0");
        }
        masked += &zeroed;
    }
    masked
}

/// Unpacks the top-level directories of `archive` whose names appear in `line`.
pub(super) fn unpack_named_directories(archive: &[u8], dir: &Path, line: &str) {
    let mut replaced_dirs = Vec::new();
    for entry in tar::Archive::new(Cursor::new(archive))
        .entries_with_seek()
        .unwrap()
    {
        let mut entry = entry.unwrap();
        let path = entry.path().unwrap().into_owned();
        if line.contains(path.iter().next().unwrap().to_str().unwrap()) {
            entry.unpack_in(dir).unwrap();
            if path
                .file_name()
                .unwrap()
                .to_str()
                .unwrap()
                .starts_with(".replaced-")
            {
                replaced_dirs.push((dir.join(&path), entry.header().mtime().unwrap()));
            }
        }
    }

    // Unpacking a file updates the modification time of its directory, and undo compares that time
    // with those of the databases.
    for (path, seconds) in replaced_dirs {
        fs::File::open(path)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH + Duration::from_secs(seconds))
            .unwrap();
    }
}

/// Updates the journals of interrupted commands, which identify files by inode, because the
/// unpacked files have new inodes.
fn repair_journal_inodes(dir: &Path) {
    for line in fs::read_to_string(dir.join("interrupted/inodes"))
        .unwrap_or_default()
        .lines()
    {
        let [journal, old_inode, path] = line.split(' ').collect::<Vec<_>>()[..] else {
            panic!("{line}")
        };
        let new_inode = dir.join(path).symlink_metadata().unwrap().ino().to_string();
        let text = fs::read_to_string(dir.join(journal)).unwrap();
        fs::write(dir.join(journal), text.replace(old_inode, &new_inode)).unwrap();
    }
}
