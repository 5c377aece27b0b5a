//! Runs each fuzz target on its corpus, with stable Rust. No input may panic or cause a runaway
//! computation.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::common::thread_cpu_time;
use crate::harness;

/// The maximum size of a corpus file. Small files find as many bugs as large ones.
const MAX_FILE_LEN: usize = 64 * 1024;
/// A generous bound on the CPU time for one file, which only a runaway computation exceeds.
const MAX_CPU_TIME: Duration = Duration::from_secs(if cfg!(debug_assertions) { 5 } else { 1 });

/// Calls `run_target` on each file in the corpus of the target `name`.
fn replay_corpus(name: &str, run_target: fn(&[u8])) {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("fuzz/corpus")
        .join(name);
    let mut file_count = 0;
    for entry in fs::read_dir(directory).unwrap() {
        let path = entry.unwrap().path();
        let input = fs::read(&path).unwrap();
        assert!(
            input.len() <= MAX_FILE_LEN,
            "{} is too large",
            path.display()
        );

        // The harness shows this output only if the test fails. Its last line then names the file.
        println!("{}", path.display());
        let start = thread_cpu_time();
        run_target(&input);
        let cpu_time = thread_cpu_time() - start;
        assert!(cpu_time < MAX_CPU_TIME, "{}: {cpu_time:?}", path.display());
        file_count += 1;
    }
    assert!(file_count > 0, "{name} has no corpus");
}

/// Defines one test for each fuzz target, with the name of the target.
macro_rules! corpus_tests {
    ($($(#[$attribute:meta])* $target:ident,)+) => { $(
        #[test]
        $(#[$attribute])*
        fn $target() {
            replay_corpus(stringify!($target), harness::$target);
        }
    )+ };
}

corpus_tests! {
    backups,
    bolt_check,
    bolt_live,
    bolt_read,
    bolt_write,
    configuration,
    log_entry,
    #[cfg_attr(debug_assertions, ignore = "databases of 9 MiB take seconds each without optimization")]
    long_log,
    manifest,
    members,
    payload,
    plan_file,
    recover,
    restore,
    salvage,
    snapshot_meta,
    verify_directory,
}
