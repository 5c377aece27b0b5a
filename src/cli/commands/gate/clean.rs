//! `gate --clean`, which removes the images and containers that earlier runs left in Docker.

use crate::cli::failure::Failure;
use crate::cli::render::output::print;
use crate::cli::render::text::{ResultWord, format_bytes, pluralize, result_line};
use crate::gate;
use crate::text::one_line;

/// Removes the images, containers and networks of earlier runs, and prints a summary.
pub(super) async fn remove_leftovers() -> Result<(), Failure> {
    gate::check_docker().await.map_err(Failure::new)?;
    let removed = gate::remove_all().await.map_err(Failure::new)?;

    let result_word = if removed.removal_errors.is_empty() {
        ResultWord::Ok
    } else {
        ResultWord::Warning
    };
    let summary = format!(
        "removed {} ({}) and the containers of {}",
        pluralize(removed.image_count as u64, "image", "images"),
        format_bytes(removed.image_bytes),
        pluralize(removed.run_count as u64, "run", "runs")
    );
    let mut text = result_line(result_word, &summary);
    for error in &removed.removal_errors {
        text += &format!("Not removed: {}\n", one_line(error));
    }
    text += "\nTo also remove Go's caches, which all projects share, run:\n  go clean -cache \
             -modcache\n";
    print(&text)
}
