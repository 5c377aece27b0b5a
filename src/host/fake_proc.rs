//! A fake /proc for unit tests.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use tempfile::TempDir;

use super::Processes;

/// A temporary directory that is laid out like /proc.
pub(super) struct FakeProc(TempDir);

/// A file that a fake process has open.
#[derive(Clone, Copy)]
pub(super) struct FakeDescriptor<'a> {
    /// The target of the link in `fd/`.
    pub(super) target: &'a str,
    /// The lines in `fdinfo/` that follow the file position.
    pub(super) fdinfo: &'a str,
}

impl FakeProc {
    pub(super) fn new() -> FakeProc {
        FakeProc(tempfile::tempdir().unwrap())
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }

    pub(super) fn processes(&self) -> Processes {
        Processes::from_proc_root(self.path())
    }

    /// Writes a file, and creates its parent directories.
    pub(super) fn write(&self, relative_path: &str, content: &str) {
        let path = self.path().join(relative_path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    /// Adds a process with a command line and open files, whose descriptors start at 3.
    pub(super) fn add_process(&self, pid: u32, args: &[&str], descriptors: &[FakeDescriptor<'_>]) {
        let dir = self.path().join(pid.to_string());
        fs::create_dir_all(dir.join("fd")).unwrap();
        fs::create_dir_all(dir.join("fdinfo")).unwrap();

        let program = Path::new(args[0]).file_name().unwrap().to_str().unwrap();
        fs::write(dir.join("comm"), format!("{program:.15}\n")).unwrap();
        fs::write(dir.join("cmdline"), args.join("\0") + "\0").unwrap();

        for (fd, descriptor) in (3..).zip(descriptors) {
            symlink(descriptor.target, dir.join(format!("fd/{fd}"))).unwrap();
            let fdinfo = format!("pos:\t0\n{}\n", descriptor.fdinfo);
            fs::write(dir.join(format!("fdinfo/{fd}")), fdinfo).unwrap();
        }
    }
}
