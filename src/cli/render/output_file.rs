//! Writes reports and other output files, and suggests unused names for them.

use std::fs::{File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow, bail};
use tempfile::NamedTempFile;

use super::output;
use crate::cli::failure::Failure;
use crate::cluster::CLUSTER_FILE;
use crate::durable::parent;
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::text::one_line;

/// The names that an output file must not have.
const RESERVED_NAMES: [&str; 3] = [LOG_FILE, STABLE_FILE, CLUSTER_FILE];

/// Replaces a file atomically. A symbolic link is replaced, not followed.
pub(crate) fn write_file(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    replace_atomically(path, content).with_context(|| path.display().to_string())
}

/// Writes the report that `flag` requests. A full disk causes only a warning, so that it does not
/// change the verdict.
pub(crate) fn write_report(flag: &'static str, path: &Path, text: &str) -> Result<(), Failure> {
    tolerate_full_disk(try_write_report(flag, path, text)).map_err(Failure::new)
}

/// Writes the report that `flag` requests to a file or a stream, and returns every error.
pub(crate) fn try_write_report(flag: &'static str, path: &Path, text: &str) -> anyhow::Result<()> {
    let result = if is_stream(path) {
        write_to_stream(path, text.as_bytes()).map_err(anyhow::Error::from)
    } else {
        replace_atomically(path, text.as_bytes())
    };
    result
        .with_context(|| path.display().to_string())
        .context(flag)
}

/// Turns an error that a lack of free space has caused into a warning.
pub(super) fn tolerate_full_disk(result: anyhow::Result<()>) -> anyhow::Result<()> {
    match result {
        Err(error) if is_out_of_space(&error) => {
            warn_not_written(&error);
            Ok(())
        }
        other => other,
    }
}

fn is_out_of_space(error: &anyhow::Error) -> bool {
    error
        .chain()
        .filter_map(|cause| cause.downcast_ref::<io::Error>())
        .any(|cause| {
            matches!(
                cause.kind(),
                ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge
            )
        })
}

/// Warns that a report could not be written. A quiet run also prints this, because an earlier
/// report could be mistaken for the current one.
pub(crate) fn warn_not_written(error: &anyhow::Error) {
    output::print_error(one_line(&format!(
        "warning: {error:#}. This does not affect the result of the command"
    )));
}

/// Refuses a path to which the report that `flag` requests could not be written, so that a long run
/// does not end without its report. A full disk may have room again by then.
#[cfg(feature = "gate")]
pub(crate) fn check_report_path(flag: &'static str, path: &Path) -> Result<(), Failure> {
    if is_stream(path) {
        return Ok(());
    }
    match create_replacement(path) {
        Err(error) if !is_out_of_space(&error) => Err(Failure::new(error)
            .context(path.display().to_string())
            .context(flag)),
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Refuses to write both reports to the same file, because the second would replace the first.
pub(crate) fn check_distinct_reports(
    junit: Option<&Path>,
    html: Option<&Path>,
) -> Result<(), Failure> {
    if let (Some(junit), Some(html)) = (junit, html)
        && is_same_file(junit, html)
    {
        return Err(Failure::new(anyhow!(
            "--junit and --html must be different files, but both are {}",
            html.display()
        )));
    }
    Ok(())
}

/// Returns whether writing to `second` would replace `first`. A stream can receive both.
pub(crate) fn is_same_file(first: &Path, second: &Path) -> bool {
    !is_stream(first)
        && resolve_parent(first).is_some_and(|first| resolve_parent(second) == Some(first))
}

/// Canonicalizes only the directory of `path`, because the file may be missing or a symbolic link.
fn resolve_parent(path: &Path) -> Option<PathBuf> {
    let directory = parent(path).canonicalize().ok()?;
    Some(directory.join(path.file_name()?))
}

/// Returns whether `path` is written to instead of being replaced. That applies to pipes and
/// terminals, and to stdout and stderr even if they are redirected to files.
pub(crate) fn is_stream(path: &Path) -> bool {
    StandardStream::from_link(path).is_some()
        || path.metadata().is_ok_and(|metadata| {
            metadata.file_type().is_fifo() || metadata.file_type().is_char_device()
        })
}

/// An output stream of this process.
enum StandardStream {
    Stdout,
    Stderr,
}

impl StandardStream {
    /// Returns the stream that a symbolic link such as `/dev/stdout` points to.
    fn from_link(path: &Path) -> Option<StandardStream> {
        match path.read_link().ok()?.to_str()? {
            "/proc/self/fd/1" | "fd/1" => Some(StandardStream::Stdout),
            "/proc/self/fd/2" | "fd/2" => Some(StandardStream::Stderr),
            _ => None,
        }
    }
}

/// Writes to a stream. For a named pipe, this blocks until the pipe has a reader.
fn write_to_stream(path: &Path, content: &[u8]) -> io::Result<()> {
    match StandardStream::from_link(path) {
        Some(StandardStream::Stdout) => io::stdout().write_all(content),
        Some(StandardStream::Stderr) => io::stderr().write_all(content),
        None => File::options().write(true).open(path)?.write_all(content),
    }
}

/// Creates the temporary file that is to replace `path`. Refuses to replace Raft state, or anything
/// other than a regular file or a symbolic link.
fn create_replacement(path: &Path) -> anyhow::Result<NamedTempFile> {
    let name = path
        .file_name()
        .context("the path does not end in a file name")?;
    if RESERVED_NAMES.iter().any(|reserved| name == *reserved) {
        bail!("this file name is reserved for Raft state");
    }
    if path
        .symlink_metadata()
        .is_ok_and(|existing| !existing.is_file() && !existing.is_symlink())
    {
        bail!("the path exists and is not a regular file");
    }
    Ok(NamedTempFile::new_in(parent(path))?)
}

/// Writes a temporary file and renames it to `path`.
fn replace_atomically(path: &Path, content: &[u8]) -> anyhow::Result<()> {
    let mut file = create_replacement(path)?;
    file.write_all(content)?;
    // Only its owner can read a temporary file, but other users need to read a report.
    // Whoever can write to the directory could replace the file's name with a link.
    file.as_file()
        .set_permissions(Permissions::from_mode(0o644))?;
    file.persist(path)?;
    Ok(())
}

/// Returns the first of `{stem}{extension}`, `{stem}-2{extension}` and so on that does not exist in
/// `dir`. If hundreds of them exist, it returns the name without a number.
pub(crate) fn unused_name(dir: &Path, stem: &str, extension: &str) -> String {
    let unnumbered = format!("{stem}{extension}");
    if !dir.join(&unnumbered).exists() {
        return unnumbered;
    }
    (2..1000)
        .map(|number| format!("{stem}-{number}{extension}"))
        .find(|name| !dir.join(name).exists())
        .unwrap_or(unnumbered)
}

/// Returns an unused name for a recovery plan in the working directory.
pub(crate) fn unused_plan_name() -> String {
    unused_name(Path::new(""), "plan", ".json")
}
