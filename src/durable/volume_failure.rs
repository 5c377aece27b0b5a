//! Tells an error of a failed volume from one that a working volume returns too.

use std::error::Error;
use std::io;
use std::iter::successors;

use rustix::io::Errno;

/// The errors that describe the path, the request or the calling process.
const ERRORS_OF_A_WORKING_VOLUME: [Errno; 16] = [
    Errno::NOENT,
    Errno::NOTDIR,
    Errno::ISDIR,
    Errno::LOOP,
    Errno::NAMETOOLONG,
    // A path through /proc/PID/root returns this while the process exits.
    Errno::SRCH,
    Errno::ACCESS,
    Errno::PERM,
    Errno::INVAL,
    Errno::NOSYS,
    Errno::OPNOTSUPP,
    Errno::INTR,
    Errno::AGAIN,
    Errno::MFILE,
    Errno::NFILE,
    Errno::NOMEM,
];

/// Returns whether the `error` of a read, or one of its sources, shows that the volume has failed.
///
/// Each file system has its own errors for that: EIO after XFS or ext4 has shut down, EUCLEAN or
/// EBADMSG for corrupt metadata, ESTALE on NFS and ENOTCONN on FUSE. Every error of the operating
/// system therefore counts, unless it is known to be harmless.
pub(crate) fn is_volume_failure(error: &(dyn Error + 'static)) -> bool {
    successors(Some(error), |&error| error.source())
        .filter_map(|error| Errno::from_io_error(error.downcast_ref::<io::Error>()?))
        .any(|errno| !ERRORS_OF_A_WORKING_VOLUME.contains(&errno))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::durable::{IoError, ReadError};

    #[test]
    fn failure_is_recognized_through_the_errors_that_wrap_it() {
        for (source, expected) in [
            (io::Error::from(Errno::IO), true),
            (Errno::BADMSG.into(), true),
            (Errno::TIMEDOUT.into(), true),
            (Errno::ACCESS.into(), false),
            (Errno::NOENT.into(), false),
            (Errno::MFILE.into(), false),
            (io::ErrorKind::UnexpectedEof.into(), false),
        ] {
            let error = ReadError::from(IoError::new("reading", Path::new("file"), source));
            assert_eq!(is_volume_failure(&error), expected, "{error:?}");
        }
    }
}
