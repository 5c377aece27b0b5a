//! `gate --clean`: removes what runs left on the daemon.

use crate::cli::failure::Failure;
use crate::cli::render::output::print;
use crate::cli::render::text::{bytes, count};
use crate::gate;

/// Removes the images, containers and networks of earlier runs, and prints a summary.
pub(crate) async fn clean() -> Result<(), Failure> {
    gate::docker_answers().await.map_err(Failure::unable)?;
    let removed = gate::remove_all().await.map_err(Failure::unable)?;
    let left: String = removed
        .left
        .iter()
        .map(|left| format!("Still in use: {left}\n"))
        .collect();
    let result = if removed.left.is_empty() {
        "OK"
    } else {
        "WARNING"
    };
    print(&format!(
        "{result}: removed {} ({}) and the containers of {}\n{left}\nTo also remove Go's caches, which all projects share, run:\n  go clean -cache -modcache\n",
        count(removed.images as u64, "image", "images"),
        bytes(removed.bytes),
        count(removed.runs as u64, "run", "runs")
    ))
}
