//! Files that an answer is written to besides standard output.

use std::fs::{
    File, Permissions, {self},
};
use std::io::{
    ErrorKind, Write, {self},
};
use std::os::unix::fs::{FileTypeExt, PermissionsExt};
use std::path::Path;

use anyhow::{Context, anyhow, bail};
use tempfile::NamedTempFile;

use super::output;
use crate::cli::failure::Failure;
use crate::cluster::CLUSTER_FILE;
use crate::durable::parent;
use crate::state::dir::{LOG_FILE, STABLE_FILE};

/// Writes a file beside its place, and puts it there when it is complete: what was there stays whole until then, and a
/// symbolic link is replaced, not followed.
pub(crate) fn write_file(path: &Path, text: &[u8]) -> anyhow::Result<()> {
    write(path, text).with_context(|| path.display().to_string())
}

/// Writes a report besides the answer, for the flag that asks for it. A disk that is full costs a warning, and not the verdict.
pub(crate) fn write_report(flag: &'static str, path: &Path, text: &str) -> Result<(), Failure> {
    without_room(try_report(flag, path, text)).map_err(Failure::unable)
}

/// The same, with any error as it is.
pub(crate) fn try_report(flag: &'static str, path: &Path, text: &str) -> anyhow::Result<()> {
    let written = match open_stream(path) {
        Some(stream) => stream
            .and_then(|mut stream| stream.write_all(text.as_bytes()))
            .map_err(anyhow::Error::from),
        None => write(path, text.as_bytes()),
    };
    written
        .with_context(|| path.display().to_string())
        .context(flag)
}

/// The result of writing what is less than the verdict: after a disk that was full, a warning is printed, also with --quiet.
pub(crate) fn without_room(written: anyhow::Result<()>) -> anyhow::Result<()> {
    match written {
        Err(error)
            if error
                .chain()
                .filter_map(|cause| cause.downcast_ref())
                .any(is_want_of_room) =>
        {
            warn(&error);
            Ok(())
        }
        written => written,
    }
}

/// Says that a report is missing, also with --quiet: whoever reads reports would take an older one for this one.
pub(crate) fn warn(error: &anyhow::Error) {
    output::error(format_args!(
        "warning: {error:#}. This does not affect the result of the command"
    ));
}

/// Refuses two reports to one file, of which only the second would be left.
pub(crate) fn refuse_one_file(junit: Option<&Path>, html: Option<&Path>) -> Result<(), Failure> {
    match (junit, html) {
        (Some(junit), Some(html)) if is_one_file(junit, html) => Err(Failure::unable(anyhow!(
            "--junit and --html must be different files, but both are {}",
            html.display()
        ))),
        _ => Ok(()),
    }
}

/// Whether a report would take the other one's place. Streams take both.
pub(crate) fn is_one_file(one: &Path, other: &Path) -> bool {
    let place = |path: &Path| {
        Some((
            parent(path).canonicalize().ok()?,
            path.file_name()?.to_owned(),
        ))
    };
    !is_stream(one) && place(one).is_some_and(|one| place(other) == Some(one))
}

/// Whether a report is written into what is there: a pipe, a terminal, or standard output or error, also where these are files.
pub(crate) fn is_stream(path: &Path) -> bool {
    let is_stream = |kind: fs::FileType| kind.is_fifo() || kind.is_char_device();
    standard(path).is_some()
        || path
            .metadata()
            .is_ok_and(|metadata| is_stream(metadata.file_type()))
}

/// Opens it, if it is one. A pipe waits for its reader.
fn open_stream(path: &Path) -> Option<io::Result<Box<dyn Write>>> {
    is_stream(path).then(|| match standard(path) {
        Some(1) => Ok(Box::new(io::stdout()) as Box<dyn Write>),
        Some(_) => Ok(Box::new(io::stderr()) as _),
        None => Ok(Box::new(File::options().write(true).open(path)?) as _),
    })
}

/// The number of the standard stream that a link such as /dev/stdout leads to.
fn standard(path: &Path) -> Option<u8> {
    let target = path.read_link().ok()?;
    match target.to_str()? {
        "/proc/self/fd/1" | "fd/1" => Some(1),
        "/proc/self/fd/2" | "fd/2" => Some(2),
        _ => None,
    }
}

fn is_want_of_room(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::StorageFull | ErrorKind::QuotaExceeded | ErrorKind::FileTooLarge
    )
}

/// Refuses to take the place of a server's state, of a device, or of anything else that is no regular file.
fn write(path: &Path, text: &[u8]) -> anyhow::Result<()> {
    let name = path
        .file_name()
        .context("the path does not end in a file name")?;
    if [LOG_FILE, STABLE_FILE, CLUSTER_FILE, "-"]
        .iter()
        .any(|taken| name == *taken)
    {
        bail!("this file name is reserved for Raft state or standard output");
    }
    if path
        .symlink_metadata()
        .is_ok_and(|there| !there.is_file() && !there.is_symlink())
    {
        bail!("the path exists and is not a regular file");
    }
    let mut file = NamedTempFile::new_in(parent(path))?;
    file.write_all(text)?;
    // A temporary file is its owner's alone; a report is for all who may read there.
    fs::set_permissions(file.path(), Permissions::from_mode(0o644))?;
    Ok(file.persist(path).map(drop)?)
}

/// A name that is not taken in this directory.
pub(crate) fn free_name(dir: &Path, name: &str, extension: &str) -> String {
    let numbers = (2..1000).map(|number| format!("{name}-{number}{extension}"));
    let mut names = std::iter::once(format!("{name}{extension}")).chain(numbers);
    names
        .find(|name| !dir.join(name).exists())
        .unwrap_or_else(|| format!("{name}{extension}"))
}

/// The same for the next plan of a recovery.
pub(crate) fn free_plan() -> String {
    free_name(Path::new(""), "plan", ".json")
}
