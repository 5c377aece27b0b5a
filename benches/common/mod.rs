//! What the benches share: entries whose bytes the oracle's `bench` makes too.
#![allow(dead_code, reason = "each bench uses its part")]

use std::borrow::Cow;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use op_conductor_init::raft::{Configuration, Index, Log, LogType, Server, Suffrage, Term};

/// Entry `index` of term 1 with a command of `len` bytes. (oracle/bench.go benchLogs)
pub(crate) fn entry(index: u64, len: usize) -> Log<'static> {
    Log::new(
        Index(index),
        Term(1),
        LogType::Command,
        Some(Cow::Owned(stream_bytes(index, len))),
    )
}

/// `count` Voters, of about 60 encoded bytes each.
pub(crate) fn configuration(count: usize) -> Configuration {
    let server = |number| {
        let id = format!("sequencer-{number}");
        Server {
            suffrage: Suffrage::Voter,
            address: format!("{id}:50050"),
            id,
        }
    };
    Configuration::from_iter((1..=count).map(server))
}

/// splitmix64, 8 little-endian bytes a number. (oracle/splitmix.go streamBytes)
fn stream_bytes(mut state: u64, len: usize) -> Vec<u8> {
    let mut bytes = Vec::with_capacity(len + 8);
    while bytes.len() < len {
        state = state.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let z = (state ^ (state >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        bytes.extend_from_slice(&(z ^ (z >> 31)).to_le_bytes());
    }
    bytes.truncate(len);
    bytes
}

/// Of sorted values, of which there is one at least.
pub(crate) fn median(values: &[f64]) -> f64 {
    values[values.len() / 2].midpoint(values[(values.len() - 1) / 2])
}

/// What is known of the machine and the disk, for readers of results.
pub(crate) fn machine(dir: &Path) -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = info
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .unwrap_or(": unknown");
    let model = model.trim_start_matches([' ', '\t', ':']);
    let cores = std::thread::available_parallelism().map_or(0, usize::from);
    let dir = if dir == std::env::temp_dir() {
        "the temporary directory"
    } else {
        "the directory of --dir"
    };
    format!("{cores} cores of {model}, files in {dir}")
}

/// Seconds that are waited for other programs to end.
const PATIENCE: u32 = 120;
/// The share of the processors' time that others may take.
const QUIET: f64 = 0.1;

/// Options of the programs that print a table.
#[derive(Debug, clap::Args)]
pub(crate) struct Run {
    /// Rounds: in each, everything is timed once on every side, the first of them in turns
    #[arg(long, default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..))]
    pub(crate) rounds: u32,
    /// Bytes of an entry's command
    #[arg(long, default_value_t = 1024)]
    pub(crate) size: usize,
    /// Directory for temporary files, which decides about the disk
    #[arg(long, default_value_os_t = std::env::temp_dir())]
    pub(crate) dir: PathBuf,
    /// Write the table to this file too, with what is known of the machine
    #[arg(long)]
    pub(crate) results: Option<PathBuf>,
}

impl Run {
    /// Waits for an idle machine, if there will be results to keep.
    pub(crate) fn begin(&self) {
        assert!(
            self.results.is_none() || wait_for_quiet(),
            "this machine is busy: results would say nothing. Stop what else runs, or leave out --results"
        );
    }
}

/// Waits up to two minutes until nothing else runs on this machine, and says whether that is so: else results are those of its
/// load.
fn wait_for_quiet() -> bool {
    (0..PATIENCE).any(|_| busy_share(Duration::from_secs(1)).is_none_or(|busy| busy < QUIET))
}

/// The share of the processors' time in which they worked; `None` where the system doesn't tell. (proc_stat(5))
fn busy_share(during: Duration) -> Option<f64> {
    let read = || -> Option<(f64, f64)> {
        let stat = fs::read_to_string("/proc/stat").ok()?;
        let times: Vec<f64> = stat
            .lines()
            .next()?
            .split_whitespace()
            .skip(1)
            .map_while(|it| it.parse().ok())
            .collect();
        Some((times.iter().sum(), times.get(3)? + times.get(4)?))
    };
    let (all, idle) = read()?;
    std::thread::sleep(during);
    let (all, idle) = read().map(|(later, idle_later)| (later - all, idle_later - idle))?;
    Some(if all > 0.0 { 1.0 - idle / all } else { 0.0 })
}
