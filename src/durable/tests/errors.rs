//! The hints and the classification of errors.

use super::*;

fn io_error(errno: Errno) -> Error {
    IoError::new("writing", Path::new(""), errno.into()).into()
}

fn hint_for(errno: Errno) -> &'static str {
    io_error(errno).hint().unwrap()
}

#[test]
fn each_fixable_io_error_has_its_own_hint() {
    assert_eq!(hint_for(Errno::NOSPC), hint_for(Errno::DQUOT));
    assert_ne!(hint_for(Errno::NOSPC), hint_for(Errno::ACCESS));
    assert_ne!(hint_for(Errno::ACCESS), hint_for(Errno::PERM));
    assert!(hint_for(Errno::PERM).contains("root"));
    assert!(hint_for(Errno::MFILE).contains("ulimit -n"));
    assert!(hint_for(Errno::NFILE).contains("ulimit -n"));
    assert_eq!(io_error(Errno::IO).hint(), None);
}

#[test]
fn hint_does_not_depend_on_the_operation() {
    for errno in [Errno::PERM, Errno::MFILE, Errno::NFILE] {
        let error = Error::Io(IoError::new("opening", Path::new(""), errno.into()));
        assert_eq!(error.hint(), Some(hint_for(errno)));
    }
}

#[test]
fn rollback_is_a_refusal_only_if_its_cause_is() {
    let mount_point = Error::MountPoint {
        path: PathBuf::new(),
    };
    assert!(
        Error::Undone {
            cause: Box::new(mount_point)
        }
        .is_refusal()
    );
    assert!(
        !Error::Undone {
            cause: Box::new(io_error(Errno::IO))
        }
        .is_refusal()
    );
}
