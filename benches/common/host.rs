//! Describes the host and the checkout of a benchmark, and detects whether the host is busy.

use std::path::Path;
use std::process::Command;
use std::time::Duration;
use std::{fs, thread};

/// How long to wait for other programs to finish.
const IDLE_TIMEOUT_SECS: u32 = 120;
/// The share of CPU time below which the host counts as idle.
const MAX_IDLE_LOAD: f64 = 0.1;

/// Describes the CPU and the directory for temporary files, for readers of the results.
pub(crate) fn describe_host(temp_dir: &Path) -> String {
    let cpu_info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model = cpu_info
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .map_or("unknown", |rest| rest.trim_start_matches([' ', '\t', ':']));
    let cores = thread::available_parallelism().map_or(0, usize::from);
    let location = if temp_dir == std::env::temp_dir() {
        "the temporary directory"
    } else {
        "the directory of --dir"
    };
    format!("{cores} cores of {model}, files in {location}")
}

/// Returns the commit of the checkout, and says so if the measured code differs from it.
pub(crate) fn describe_revision() -> String {
    let Some(commit) = git_output("rev-parse --short=8 HEAD") else {
        return "unknown".to_owned();
    };
    // The result files are excluded, because `just bench-compare` rewrites one before the other.
    match git_output("status --porcelain -- . :!benches/*.md").as_deref() {
        Some("") => commit,
        _ => format!("{commit} with uncommitted changes"),
    }
}

fn git_output(arguments: &str) -> Option<String> {
    let output = Command::new("git")
        .args(arguments.split(' '))
        .current_dir(env!("CARGO_MANIFEST_DIR"))
        .output()
        .ok()?;
    let text = String::from_utf8_lossy(&output.stdout);
    output.status.success().then(|| text.trim().to_owned())
}

/// Returns the CPU time of all child processes that have ended, or NaN without `/proc`.
pub(crate) fn children_cpu_seconds() -> f64 {
    const TICKS_PER_SECOND: f64 = 100.0;
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let Some((_, after_name)) = stat.rsplit_once(')') else {
        return f64::NAN;
    };
    // These are the fields `cutime` and `cstime`. (proc_pid_stat(5))
    let fields = after_name.split_whitespace().skip(13).take(2);
    fields.flat_map(str::parse::<f64>).sum::<f64>() / TICKS_PER_SECOND
}

/// Waits until the host is idle. Returns `false` on timeout. A host whose load is unknown counts as
/// idle.
pub(super) fn wait_until_idle() -> bool {
    (0..IDLE_TIMEOUT_SECS)
        .any(|_| measure_load(Duration::from_secs(1)).is_none_or(|load| load < MAX_IDLE_LOAD))
}

/// Returns the share of CPU time that was not idle during `interval`, or `None` without
/// `/proc/stat`.
fn measure_load(interval: Duration) -> Option<f64> {
    let before = CpuTicks::read()?;
    thread::sleep(interval);
    let after = CpuTicks::read()?;

    let total = after.total - before.total;
    let idle = after.idle - before.idle;
    Some(if total > 0.0 { 1.0 - idle / total } else { 0.0 })
}

/// The clock ticks that all CPUs have spent since boot.
struct CpuTicks {
    total: f64,
    idle: f64,
}

impl CpuTicks {
    /// Parses the first line of `/proc/stat`, whose fourth and fifth numbers are idle and I/O wait
    /// time. (proc_stat(5))
    fn read() -> Option<CpuTicks> {
        let stat = fs::read_to_string("/proc/stat").ok()?;
        let fields = stat.lines().next()?.split_whitespace().skip(1);
        let ticks: Vec<f64> = fields.map_while(|field| field.parse().ok()).collect();
        Some(CpuTicks {
            total: ticks.iter().sum(),
            idle: ticks.get(3)? + ticks.get(4)?,
        })
    }
}
