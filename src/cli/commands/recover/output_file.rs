//! Writes plans and collected state without overwriting an existing file.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use anyhow::{Context, anyhow};

use crate::cli::failure::Failure;
use crate::cli::render::output_file::unused_plan_name;
use crate::durable::{parent, read_file};

/// Creates a file atomically. An existing file is accepted only if it has the same content.
pub(super) fn write_new(path: &Path, content: &[u8]) -> Result<(), Failure> {
    match create_atomically(path, content) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            ensure_same_content(path, content)
        }
        result => result
            .with_context(|| format!("--output: writing {}", path.display()))
            .map_err(Failure::new),
    }
}

/// Writes and syncs a temporary file, and renames it to `path` unless that exists.
fn create_atomically(path: &Path, content: &[u8]) -> io::Result<()> {
    let directory = parent(path);
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(content)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path).map_err(|error| error.error)?;
    File::open(directory)?.sync_all()
}

/// Refuses unless the existing file at `path` has exactly this content.
fn ensure_same_content(path: &Path, content: &[u8]) -> Result<(), Failure> {
    if read_file(path, content.len() as u64).is_ok_and(|existing| existing == content) {
        return Ok(());
    }
    let error = anyhow!(
        "--output: {} already exists with other content",
        path.display()
    );
    let hint = format!(
        "keep the existing file, because it may be in use, and pass another name, such as \
         --output {}",
        unused_plan_name()
    );
    Err(Failure::refused(error).hint(hint))
}
