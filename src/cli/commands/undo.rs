//! The `undo` subcommand, which lists the state that commands have replaced, and restores it.

use std::path::{Path, PathBuf};

use anyhow::anyhow;
use clap::Args;

use super::restore::RestoreFlags;
use crate::cli::failure::{Failure, Message, Verdict};
use crate::cli::render::json::undo::UndoListOutput;
use crate::cli::render::replacement_notices::undo_command;
use crate::cli::render::text::{
    name_list, narrow_table, or_dash, paragraph, shell_quote, shell_quote_path,
};
use crate::cluster::find_member_id;
use crate::durable::parent;
use crate::restore::{PointContent, UndoPoint, find_undo_points, is_replaced};
use crate::text::flag_with_value;

const HELP: &str = "\
Examples:
  List the undo points, oldest first:
    op-conductor-init undo ./raft-state

  Stop the servers, and restore the state from before one replacement:
    op-conductor-init undo ./raft-state 20260131-235959

The list shows when each state was replaced, by which command, and the unsafe
head that an undo brings back.

An undo has the safety checks and the output of `restore`. If a server has run
since the replacement, its old state is checked like a backup. An undo keeps
the state that it replaces as a new undo point.

Exit status:
  0  the points were listed, the state was restored, or the dry run passed
  1  refused, or declined at the prompt; nothing was changed
  2  failed: invalid usage, an unknown point, or an I/O error";

/// List the state that commands have replaced, or bring it back
///
/// A command that replaces state keeps the old state in .replaced-<time>, which is an undo point.
/// Without POINT, this command lists the points and changes nothing.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// State directory of one server, or the parent directory of several
    #[arg(value_name = "DIR")]
    state_dir: PathBuf,

    /// Undo point to restore, as the list names it
    #[arg(value_name = "POINT")]
    point: Option<PathBuf>,

    #[command(flatten)]
    flags: RestoreFlags,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        if is_replaced(&self.state_dir) {
            let error = anyhow!(
                "{} is an undo point, not a state directory",
                self.state_dir.display()
            );
            let hint = Message::with_command(
                "to restore this point, run:",
                &undo_command(&self.state_dir),
            );
            return Err(Failure::new(error).hint(hint));
        }

        let points = find_undo_points(&self.state_dir)?;
        match &self.point {
            Some(choice) => self.restore(&points, choice),
            None => self.list(points),
        }
    }

    /// Returns whether the command restores a point instead of listing them.
    pub(crate) fn writes_state(&self) -> bool {
        self.point.is_some()
    }

    fn list(&self, points: Vec<UndoPoint>) -> Result<Verdict, Failure> {
        // A script that has lost its POINT must not mistake the list for a successful undo.
        if self.flags.requests_replacement() {
            let error = anyhow!("no undo point was given, so nothing was changed");
            return Err(Failure::new(error).hint(self.list_hint()));
        }

        let mut listed = Vec::new();
        for point in points {
            let content = point.read_content();
            if self.may_concern_selected_server(&content) {
                listed.push((point, content));
            }
        }
        self.flags.format.print(
            || render_list(&self.state_dir, self.flags.node.as_deref(), &listed),
            || UndoListOutput::new(&self.state_dir, &listed),
        )?;
        Ok(Verdict::Passed)
    }

    /// Returns whether a point passes the filter `--node`. A point that cannot be read always does.
    fn may_concern_selected_server(&self, content: &PointContent) -> bool {
        let Some(id) = &self.flags.node else {
            return true;
        };
        let ids = content.server_ids.iter().map(String::as_str);
        content.server_ids.is_empty() || find_member_id(id, ids).is_some()
    }

    fn restore(&self, points: &[UndoPoint], choice: &Path) -> Result<Verdict, Failure> {
        let Some(point) = points
            .iter()
            .find(|point| point.is_named(choice, &self.state_dir))
        else {
            let error = anyhow!(
                "{} has no undo point {}",
                self.state_dir.display(),
                choice.display()
            );
            return Err(Failure::new(error).hint(self.list_hint()));
        };

        let mut options = self.flags.to_options(&point.path, parent(&point.path));
        if let Some(only) = &point.only_server {
            if let Some(id) = options.node
                && find_member_id(id, [only.as_str()].into_iter()).is_none()
            {
                let error = anyhow!(
                    "--node: {} is the directory of server {only}, not of {id}",
                    self.state_dir.display()
                );
                return Err(Failure::new(error).hint("pass the parent directory of the servers"));
            }
            options.node = Some(only);
        }
        self.flags.restore(&options, &[])
    }

    fn list_hint(&self) -> Message {
        Message::with_command(
            "to list the undo points, run:",
            &format!(
                "op-conductor-init undo {}",
                shell_quote_path(&self.state_dir)
            ),
        )
    }
}

/// Renders the table of undo points, their problems, and the command that restores one.
fn render_list(
    state_dir: &Path,
    only_server: Option<&str>,
    points: &[(UndoPoint, PointContent)],
) -> String {
    if points.is_empty() {
        return paragraph(&format!(
            "No undo points were found in {}",
            state_dir.display()
        ));
    }

    let header = [
        "POINT",
        "REPLACED (UTC)",
        "COMMAND",
        "SERVERS",
        "UNSAFE HEAD",
    ];
    let mut text = narrow_table(&header, points.iter().map(point_row));
    text.push('\n');
    for (point, content) in points {
        for problem in &content.problems {
            text += &paragraph(&format!("warning: {}: {problem}", point.name));
        }
    }
    let node_flag = match only_server {
        Some(id) => format!(" {}", flag_with_value("--node", &shell_quote(id))),
        None => String::new(),
    };
    text + &format!(
        "To restore the state from before a command, stop the servers and run:\n  \
         op-conductor-init undo {} POINT{node_flag}\n",
        shell_quote_path(state_dir)
    )
}

fn point_row((point, content): &(UndoPoint, PointContent)) -> Vec<String> {
    let unsafe_head = match content.unsafe_head {
        Some(head) => head.number.to_string(),
        None if content.problems.is_empty() => "none".to_owned(),
        None => "unknown".to_owned(),
    };
    vec![
        point.name.clone(),
        or_dash(point.time.map(|time| time.strftime("%Y-%m-%d %H:%M:%S"))),
        or_dash(content.command.as_ref()),
        name_list(&content.server_ids),
        unsafe_head,
    ]
}
