//! The `man` subcommand, which writes the man pages.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Args, Command};

use crate::cli::failure::{Failure, Verdict};
use crate::cli::render::output_file::write_file;

/// The section that `clap_mangen` appends after the help text. It has its own heading.
const VERSION_SECTION: &str = "VERSION";

/// Write the man pages for the program and each of its commands
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  op-conductor-init man --output-dir /usr/local/share/man/man1
  op-conductor-init man --output-dir . && man ./op-conductor-init-verify.1

Exit status:
  0  the man pages were written
  2  invalid usage or an I/O error")]
pub(crate) struct Options {
    /// Existing directory to write the man pages to
    #[arg(long, value_name = "DIR")]
    output_dir: PathBuf,
}

impl Options {
    pub(crate) fn run(&self, command: Command) -> Result<Verdict, Failure> {
        // The page of a subcommand shows the version, but subcommands have no --version flag.
        let mut command = command
            .name("op-conductor-init")
            .disable_help_subcommand(true)
            .propagate_version(true)
            .mut_subcommands(|subcommand| subcommand.disable_version_flag(true));
        command.build();
        write_pages(&command, &self.output_dir)
            .context("--output-dir")
            .map_err(Failure::new)?;
        Ok(Verdict::Passed)
    }
}

/// Writes the man page of `command` and those of all its visible subcommands.
fn write_pages(command: &Command, directory: &Path) -> anyhow::Result<()> {
    let page = clap_mangen::Man::new(command.clone());
    let mut rendered = Vec::new();
    page.render(&mut rendered)?;
    // Readers copy the names of environment variables, so hyphenation is turned off.
    let roff = String::from_utf8_lossy(&rendered).replacen("\n.SH NAME\n", "\n.nh\n.SH NAME\n", 1);
    write_file(
        &directory.join(page.get_filename()),
        split_extra_section(&roff).as_bytes(),
    )?;

    for subcommand in command.get_subcommands() {
        if !subcommand.is_hide_set() {
            write_pages(subcommand, directory)?;
        }
    }
    Ok(())
}

/// Splits the section EXTRA, where `clap_mangen` puts all help text that follows the options, into
/// EXAMPLES, NOTES and EXIT STATUS.
fn split_extra_section(page: &str) -> String {
    let Some((before_extra, extra)) = page.split_once("\n.SH EXTRA\n") else {
        return page.to_owned();
    };

    let mut text = format!("{before_extra}\n");
    let mut current_section = "";
    for line in extra.lines() {
        let (section, content) = classify_line(line, current_section);
        if section != current_section && section != VERSION_SECTION {
            text += &format!(".SH \"{section}\"\n");
        }
        current_section = section;

        let follows_heading = text.ends_with("\"\n");
        if !content.is_empty() || !follows_heading {
            text += content;
            text.push('\n');
        }
    }
    text
}

/// Returns the section that a line of help text belongs to, and the text to keep of that line.
fn classify_line<'a>(line: &'a str, current_section: &'static str) -> (&'static str, &'a str) {
    if line == ".SH VERSION" || line == ".SH AUTHORS" {
        return (VERSION_SECTION, line);
    }
    if line == "Examples:" {
        return ("EXAMPLES", "");
    }
    if let Some(rest) = line.strip_prefix("Exit status:") {
        return ("EXIT STATUS", rest.trim_start());
    }
    // A command can have several lists, such as "Exit status for a running cluster:".
    if line.starts_with("Exit status ") && line.ends_with(':') {
        return ("EXIT STATUS", line);
    }
    // Examples and exit statuses are indented, and notes are not.
    if current_section == VERSION_SECTION || line.is_empty() || line.starts_with(' ') {
        return (current_section, line);
    }
    ("NOTES", line)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn examples_notes_and_the_exit_status_have_sections() {
        let page = ".TH x\n.SH EXTRA\nExamples:\n  x y\n\nReads only.\n\nExit status:\n  0  \
                    fine\n.SH VERSION\nv1\n";
        let expected = ".TH x\n.SH \"EXAMPLES\"\n  x y\n\n.SH \"NOTES\"\nReads only.\n\n.SH \
                        \"EXIT STATUS\"\n  0  fine\n.SH VERSION\nv1\n";
        assert_eq!(split_extra_section(page), expected);
        assert_eq!(
            split_extra_section("x\n.SH EXTRA\nExit status for files:\n  0  ok\n"),
            "x\n.SH \"EXIT STATUS\"\nExit status for files:\n  0  ok\n"
        );
        assert_eq!(split_extra_section(".SH NAME\nx\n"), ".SH NAME\nx\n");
    }
}
