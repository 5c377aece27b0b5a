//! The test data, statistics and options that the benchmarks share.
#![allow(clippy::print_stdout, reason = "the comparisons print their tables")]
#![allow(dead_code, reason = "each benchmark uses only a part of this module")]

pub(crate) mod data;
pub(crate) mod host;

use std::fs;
use std::path::PathBuf;

/// The options of the benchmarks that print a comparison table.
#[derive(Debug, clap::Args)]
pub(crate) struct RunOptions {
    /// Number of rounds. Each round times every case once on each side, and alternates the order
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// Size of each log entry's data, in bytes
    #[arg(long, default_value_t = 1024)]
    pub(crate) size: usize,
    /// Directory for temporary files, which determines the disk that is measured
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    pub(crate) dir: PathBuf,
    /// Also write the table to this file, with a description of the host
    #[arg(long)]
    pub(crate) results: Option<PathBuf>,
}

impl RunOptions {
    /// Waits until the host is idle if the results will be saved, and panics if it stays busy.
    pub(crate) fn require_idle_host_for_results(&self) {
        if self.results.is_some() {
            assert!(
                host::wait_until_idle(),
                "the host is busy, so the results would be unreliable. Stop other programs, or \
                 omit --results"
            );
        }
    }

    /// Prints `table`. With `--results`, also writes it to that file below `introduction`.
    pub(crate) fn publish(&self, introduction: &str, table: &str) {
        println!("{table}");
        if let Some(path) = &self.results {
            fs::write(path, format!("{introduction}\n\n{table}")).unwrap();
        }
    }
}

/// The median and the range of a series of measurements.
pub(crate) struct Summary {
    pub(crate) min: f64,
    pub(crate) median: f64,
    pub(crate) max: f64,
}

impl Summary {
    /// Summarizes `values`, of which there must be at least one.
    pub(crate) fn new(values: impl Iterator<Item = f64>) -> Summary {
        let mut sorted: Vec<f64> = values.collect();
        sorted.sort_by(f64::total_cmp);
        let last = sorted.len() - 1;
        Summary {
            min: sorted[0],
            median: sorted[last / 2].midpoint(sorted[last.div_ceil(2)]),
            max: sorted[last],
        }
    }
}
