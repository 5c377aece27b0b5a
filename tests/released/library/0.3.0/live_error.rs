//! Reads a database that a running server may be writing, and handles the errors by their variants.

use std::error::Error;
use std::fs::File;
use std::io::ErrorKind;
use std::path::Path;

use op_conductor_init::bolt::{Limits, LiveError, read_committed};

fn read_file_len(path: &Path, limits: Limits) -> Result<u64, LiveError> {
    read_committed(limits, || File::open(path), |reader, _| Ok(reader.file_len()))
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let directory = tempfile::tempdir()?;
    let missing = directory.path().join("raft-log.db");

    let result = read_file_len(&missing, Limits::COPY);
    assert!(matches!(result, Err(LiveError::Open(error)) if error.kind() == ErrorKind::NotFound));

    let result = read_file_len(&missing, Limits { attempts: 0, ..Limits::COPY });
    assert!(matches!(result, Err(LiveError::Moving { attempts: 0 })));
    Ok(())
}
