//! The corpus of the fuzz targets once more, on stable Rust: each file ends soon, and none panics.

#[path = "../../fuzz/harness/mod.rs"]
pub(crate) mod targets;

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::common::processor_time;

/// Processor time for files of up to 64 KiB, by a wide margin, in a build with debug assertions.
const SOON: Duration = Duration::from_secs(if cfg!(debug_assertions) { 5 } else { 1 });
const LONGEST: u64 = 64 << 10;

fn replay(target: &str, run: fn(&[u8])) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("fuzz/corpus")
        .join(target);
    let mut count = 0;
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let bytes = fs::read(&path).unwrap();
        assert!(
            bytes.len() as u64 <= LONGEST,
            "{}: small files find as much",
            path.display()
        );
        let start = processor_time();
        run(&bytes);
        let took = processor_time() - start;
        assert!(took < SOON, "{}: {took:?}", path.display());
        count += 1;
    }
    assert!(count > 0, "{target} has no corpus");
}

/// A test for each target, of the same name.
macro_rules! replay {
    ($($(#[$attribute:meta])* $target:ident),+) => { $(
        #[test]
        $(#[$attribute])*
        fn $target() {
            replay(stringify!($target), targets::$target);
        }
    )+ };
}

replay!(
    bolt_read,
    bolt_check,
    bolt_write,
    bolt_live,
    log_entry,
    configuration,
    snapshot_meta,
    members,
    manifest
);
replay!(backups, restore, verify_directory, salvage);
replay!(
    #[cfg_attr(
        debug_assertions,
        ignore = "databases of 9 MiB take seconds each without optimization"
    )]
    long_log
);
replay!(payload, plan_file, recover);
