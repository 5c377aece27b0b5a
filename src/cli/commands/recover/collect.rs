//! `recover collect`, which summarizes state that is too large to copy to the planning host.

use std::path::PathBuf;

use super::output_file;
use crate::cli::args::shared::FormatOption;
use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::json::recover::CollectOutput;
use crate::cli::render::output::notice;
use crate::cli::render::progress::with_spinner;
use crate::cli::render::stray_files;
use crate::cli::render::text::{ResultWord, pluralize};
use crate::recover::{self, CollectedFile};
use crate::text::one_line;

const HELP: &str = "\
Examples:
  On the host whose state is too large to copy:
    op-conductor-init recover collect /data/raft/sequencer-2 \\
      --output sequencer-2.json

  Then, on the host where you create the plan:
    op-conductor-init recover plan ./old sequencer-2.json --output plan.json

Exit status:
  0  the file was written
  1  refused: the output file exists and has other content
  2  failed: no state, invalid usage, or an I/O error";

/// Summarize a server's state in a small file that `recover plan` accepts
///
/// The file holds each server's term, vote, last entry, members and unsafe head, and a hash of its
/// state. The file contains no log entries. The state is only read. Keep the server stopped until
/// the plan has been applied to it.
#[derive(Debug, clap::Args)]
#[command(after_help = HELP)]
pub(crate) struct Options {
    /// A server's directory, or a storage directory that holds several
    #[arg(value_name = "DIR")]
    directory: PathBuf,

    /// Write the summary of the state to this new file
    #[arg(long, value_name = "FILE")]
    output: PathBuf,

    #[command(flatten)]
    format: FormatOption,
}

impl Options {
    pub(crate) fn run(&self) -> Result<Verdict, Failure> {
        let collected = with_spinner("reading the state", || recover::collect(&self.directory))?;
        stray_files::note_strays_in(&self.directory);
        for server in &collected.servers {
            if server.facts.running {
                notice(format_args!(
                    "warning: server {} is running. Stop it, and run `recover collect` again",
                    one_line(&server.facts.id)
                ));
            }
        }

        output_file::write_new(&self.output, &collected.encode())?;
        self.format.print(
            || self.render_text(&collected),
            || CollectOutput::new(&collected, &self.output),
        )?;
        Ok(Verdict::Passed)
    }

    /// Renders the result on a single line, however long the path is.
    fn render_text(&self, collected: &CollectedFile) -> String {
        let servers = pluralize(collected.servers.len() as u64, "server", "servers");
        format!(
            "{}: wrote a summary of the Raft state of {servers} to {}\n",
            ResultWord::Ok.as_str(),
            one_line(&self.output.to_string_lossy())
        )
    }
}
