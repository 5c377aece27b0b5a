//! Runs the Docker CLI, and builds an image that contains the binary under test.

use std::ffi::OsStr;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use tar::EntryType;

use crate::common::output::{Capture, RunOutput};
use crate::common::program::PROGRAM;

/// The `fsGroup` of the manifests, which owns the mounted volumes.
const FS_GROUP: u64 = 1000;

/// Runs a `docker` command that may fail.
pub(super) fn try_docker(args: &[impl AsRef<OsStr>]) -> RunOutput {
    Command::new("docker").args(args).capture_lossy()
}

/// Runs a `docker` command that must succeed, and returns its output.
#[track_caller]
pub(super) fn run_docker(args: &[impl AsRef<OsStr>]) -> String {
    try_docker(args).expect_exit(0).text().trim().to_owned()
}

/// Creates the image `name`, whose entry point is the binary under test.
pub(super) fn import_binary_image(name: &str) {
    let root_filesystem = build_root_filesystem();
    let mut import = Command::new("docker")
        .args([
            "import",
            "--change",
            r#"ENTRYPOINT ["/op-conductor-init"]"#,
            "-",
            name,
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    import
        .stdin
        .take()
        .unwrap()
        .write_all(&root_filesystem)
        .unwrap();
    assert!(import.wait().unwrap().success());
}

/// Returns a tar archive with the binary, its shared libraries, and the mount points of the
/// volumes.
///
/// Docker initializes a new volume with the owner, mode and content of its mount point. `/data` and
/// `/backups` therefore look like volumes that Kubernetes mounts with an `fsGroup`, and `/chain`
/// contains the files of the chain.
fn build_root_filesystem() -> Vec<u8> {
    let mut archive = tar::Builder::new(Vec::new());

    let ldd_output =
        String::from_utf8(Command::new("ldd").arg(PROGRAM).output().unwrap().stdout).unwrap();
    append_file(&mut archive, "op-conductor-init", 0o755, Path::new(PROGRAM));
    for field in ldd_output.split_whitespace() {
        if let Some(relative_path) = field.strip_prefix('/') {
            append_file(&mut archive, relative_path, 0o755, Path::new(field));
        }
    }

    append_directory(&mut archive, "data", 0o2775, FS_GROUP);
    append_directory(&mut archive, "data/lost+found", 0o700, 0);
    append_directory(&mut archive, "backups", 0o2775, FS_GROUP);
    append_directory(&mut archive, "chain", 0o755, 0);
    for (path, source) in [
        ("chain/head.json", "tests/vectors/payload/v3.block.json"),
        ("chain/head.ssz", "tests/vectors/payload/v3.ssz"),
        ("chain/rollup.json", "oracle/op-conductor/rollup.json"),
    ] {
        append_file(
            &mut archive,
            path,
            0o644,
            &Path::new(env!("CARGO_MANIFEST_DIR")).join(source),
        );
    }
    archive.into_inner().unwrap()
}

/// Appends a copy of the file `source` under the name `path`.
fn append_file(archive: &mut tar::Builder<Vec<u8>>, path: &str, mode: u32, source: &Path) {
    let content = fs::read(source).unwrap();
    let mut header = root_owned_header(EntryType::Regular, mode, 0, content.len());
    archive
        .append_data(&mut header, path, content.as_slice())
        .unwrap();
}

fn append_directory(archive: &mut tar::Builder<Vec<u8>>, path: &str, mode: u32, gid: u64) {
    let mut header = root_owned_header(EntryType::Directory, mode, gid, 0);
    archive
        .append_data(&mut header, path, std::io::empty())
        .unwrap();
}

fn root_owned_header(entry_type: EntryType, mode: u32, gid: u64, len: usize) -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(entry_type);
    header.set_mode(mode);
    header.set_uid(0);
    header.set_gid(gid);
    header.set_size(len as u64);
    header
}
