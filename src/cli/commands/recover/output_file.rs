//! Writes plans and collected facts without overwriting an existing file.

use std::fs;
use std::io::{
    Write, {self},
};
use std::path::Path;

use anyhow::{Context, anyhow};

use crate::cli::failure::Failure;
use crate::cli::render::output_file::free_plan;
use crate::durable::{parent, read_file};

/// Creates a file atomically. An existing file is accepted only if it has the same content.
pub(crate) fn write_new(path: &Path, bytes: &[u8]) -> Result<(), Failure> {
    let fail = || format!("--output: writing {}", path.display());
    match write(path, bytes) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => match read_file(path, bytes.len() as u64) {
            Ok(there) if there == bytes => Ok(()),
            _ => Err(Failure::refused(anyhow!("--output: {} already exists with other content", path.display())).hint(
                format!(
                    "keep the existing file, because it may be in use, and pass another name, such as --output {}",
                    free_plan()
                ),
            )),
        },
        written => written.with_context(fail).map_err(Failure::unable),
    }
}

fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let directory = parent(path);
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    file.as_file().sync_all()?;
    file.persist_noclobber(path).map_err(|error| error.error)?;
    fs::File::open(directory)?.sync_all()
}
