//! What the tests share: the oracle's programs, and numbers that look random but are the same in
//! every run.
#![allow(dead_code, reason = "each test binary uses its part")]
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

pub(crate) mod bolt_corruption;
pub(crate) mod command;
pub(crate) mod log_corruption;
pub(crate) mod put_sequence;
mod random;
pub(crate) mod salvage;
pub(crate) mod state;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

pub(crate) use bolt_corruption as damage; // TEMP
pub(crate) use log_corruption as corruption; // TEMP
use op_conductor_init::report::Progress;
pub(crate) use put_sequence as puts; // TEMP
pub(crate) use random::SplitMix;
use serde_json::Value;
use tempfile::TempDir;

/// Is told of each step of a job.
pub(crate) struct Watching<F>(pub(crate) F);

impl<F: Fn(u64) + Sync> Progress for Watching<F> {
    fn expect(&self, _: u64) {}

    fn advance(&self, bytes: u64) {
        (self.0)(bytes);
    }
}

/// Processor time that this thread has used, so that a busy machine makes nothing slower; elsewhere
/// than on Linux the time that passed.
pub(crate) fn processor_time() -> Duration {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    let used = text
        .split(' ')
        .next()
        .and_then(|nanoseconds| nanoseconds.parse().ok());
    used.map_or_else(|| START.elapsed(), Duration::from_nanos)
}

/// The oracle built against raft `version`, by oracle/build.sh.
pub(crate) fn oracle(version: &str) -> PathBuf {
    let path =
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("oracle/bin/oracle-raft-{version}"));
    assert!(
        path.is_file(),
        "{} is missing: run oracle/build.sh {version} (needs Go)",
        path.display()
    );
    path
}

/// Makes the checksum of a bolt file's meta right again, FNV-1a over all before it; `meta` begins
/// after the page's header.
pub(crate) fn mend_meta(meta: &mut [u8]) {
    let step = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0000_0100_0000_01b3);
    let sum = meta[..56].iter().fold(0xcbf2_9ce4_8422_2325, step);
    meta[56..64].copy_from_slice(&sum.to_le_bytes());
}

/// The schema docs/schema/`name`.json, which also refuses keys that it doesn't describe. Those of
/// users live through new keys.
pub(crate) fn strict_schema(name: &str) -> Value {
    fn refuse_others(schema: &mut Value) {
        if let Some(object) = schema.as_object_mut() {
            if object.get("properties").is_some_and(Value::is_object) {
                object.entry("additionalProperties").or_insert(false.into());
            }
            object.values_mut().for_each(refuse_others);
        } else if let Some(list) = schema.as_array_mut() {
            list.iter_mut().for_each(refuse_others);
        }
    }
    let path = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join(format!("docs/schema/{name}.json"));
    let mut schema = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    refuse_others(&mut schema);
    schema
}

/// Puts a file at `path` that this user can't read. Root reads any file, but not what the kernel
/// gives nobody.
pub(crate) fn put_closed_file(path: &Path) {
    if rustix::process::geteuid().is_root() {
        return std::os::unix::fs::symlink("/sys/bus/cpu/drivers_probe", path).unwrap();
    }
    std::fs::write(path, "").unwrap();
    std::fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o000)).unwrap();
}

/// A new directory. It is in memory where there is room: the tests would wait for thousands of
/// fsyncs otherwise.
pub(crate) fn temp_dir() -> TempDir {
    const ROOM: u64 = 1 << 30;
    let shared =
        rustix::fs::statvfs("/dev/shm").is_ok_and(|stat| stat.f_bavail * stat.f_frsize > ROOM);
    let made = if shared {
        tempfile::tempdir_in("/dev/shm")
    } else {
        tempfile::tempdir()
    };
    made.or_else(|_| tempfile::tempdir()).unwrap()
}

/// A number from the environment, for longer runs.
pub(crate) fn number(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{name}={text}: expected a number")),
        Err(_) => default,
    }
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The oracle's answers to `lines`, one JSON value a line.
pub(crate) fn ask(verb: &[&str], version: &str, lines: &[String]) -> Vec<Value> {
    let mut child = Command::new(oracle(version))
        .args(verb)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the oracle starts");
    let mut stdin = child.stdin.take().unwrap();
    let text = lines.join("\n");
    let writer = std::thread::spawn(move || stdin.write_all(text.as_bytes()));
    let output = child.wait_with_output().unwrap();
    writer
        .join()
        .unwrap()
        .expect("the oracle reads all of its input");
    assert!(
        output.status.success(),
        "oracle {verb:?}: {}",
        output.status
    );
    String::from_utf8(output.stdout)
        .unwrap()
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

/// Clusters of real raft at a time: more only wait for each other on two cores. One of op-conductor
/// takes two of them.
#[cfg(feature = "gate")]
pub(crate) static SLOTS: tokio::sync::Semaphore = tokio::sync::Semaphore::const_new(4);

/// Sees that no container and no network is left of the site `name`, or of those whose names begin
/// so.
#[cfg(feature = "gate")]
pub(crate) fn nothing_left(name: &str) {
    let by_name = format!("name=^/?{name}");
    for list in [
        &["ps", "-aq", "--filter", &by_name][..],
        &["network", "ls", "-q", "--filter", &by_name],
    ] {
        let left = Command::new("docker").args(list).output().unwrap();
        let text = String::from_utf8_lossy(&left.stdout);
        assert!(
            left.status.success() && text.is_empty(),
            "docker {list:?} left: {text}"
        );
    }
}

/// Name of an image that is on the daemon and is no op-conductor.
#[cfg(feature = "gate")]
pub(crate) fn image_of_the_oracle() -> String {
    use op_conductor_init::gate::{Image, Target};
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime
        .block_on(Image::of(&Target::Raft("1.7.3"), &|_| ()))
        .unwrap()
        .name
}
