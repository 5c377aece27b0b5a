//! The space that a backup leaves free on the file system of the state.
//!
//! A server that cannot grow its log stops committing. The reserve is fixed and small, so that it
//! rarely withholds a backup, and is the most by which bbolt grows a file at once. (bbolt db.go grow,
//! DefaultAllocSize) File systems are told apart by their device numbers, which differ between the
//! subvolumes of btrfs and the datasets of ZFS although those share their space.
//!
//! The reserve also applies to `TMPDIR`, and to a file that receives standard output.

use std::collections::BTreeSet;
use std::fs::File;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::RESERVE_LEN;
use super::error::Error;
use crate::durable::{IoError, free_space, free_space_of_file};
use crate::state::StateDir;
use crate::state::origin::real_locations;

/// The file systems on which a backup must leave [`RESERVE_LEN`] bytes.
#[derive(Debug)]
pub(crate) struct Reserve {
    devices: BTreeSet<u64>,
}

impl Reserve {
    /// Finds the file systems of the servers. One that cannot be inspected fails the copy anyway.
    pub(super) fn new(server_dirs: &[StateDir]) -> Reserve {
        let locations = server_dirs.iter().flat_map(real_locations);
        let devices = locations.filter_map(|path| Some(path.metadata().ok()?.dev()));
        Reserve {
            devices: devices.collect(),
        }
    }

    /// Fails if `needed` more bytes in `directory` would use up the reserve.
    pub(super) fn check_directory(&self, directory: &Path, needed: u64) -> Result<(), Error> {
        let metadata = directory
            .metadata()
            .map_err(IoError::context("inspecting", directory))?;
        if !self.devices.contains(&metadata.dev()) {
            return Ok(());
        }
        check_remaining(directory, free_space(directory)?, needed)
    }

    /// Fails if `needed` more bytes in `stream` would use up the reserve. Messages call it `path`.
    pub(super) fn check_stream(
        &self,
        stream: &File,
        path: &Path,
        needed: u64,
    ) -> Result<(), Error> {
        let inspect_error = IoError::context("inspecting", path);
        let metadata = stream.metadata().map_err(&inspect_error)?;
        if !metadata.is_file() || !self.devices.contains(&metadata.dev()) {
            return Ok(());
        }
        check_remaining(
            path,
            free_space_of_file(stream).map_err(inspect_error)?,
            needed,
        )
    }
}

fn check_remaining(path: &Path, free: u64, needed: u64) -> Result<(), Error> {
    let remaining = free.saturating_sub(needed);
    if remaining < RESERVE_LEN {
        return Err(Error::NoReserve {
            path: path.to_owned(),
            remaining,
        });
    }
    Ok(())
}
