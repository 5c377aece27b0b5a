//! Help: `-h` is one screen with what most people need, and `--help` has all.

use clap::{Arg, Command};

use crate::cli::args::argv::Line;
use crate::cli::args::env as variables;
use crate::cli::render::output;
use crate::cli::render::text::filled;

/// The first page of the help: the commands that people need.
const COMMANDS: &str = "\
Set up:
  generate     Generate the initial Raft state of a new cluster
  handover     Move sequencing to another op-node without halting the chain
Troubleshoot:
  status       Show the health of a running cluster (alias of verify)
  verify       Check Raft state for problems, and show how to fix them
  explain      Explain an error code, a log message or a symptom
  recover      Recover from a lost quorum, or change addresses or unsafe head
Back up:
  backup       Back up the state of one or all servers, and verify the backup
  backups      List, verify or prune backups
  restore      Restore the state of one or all servers from a backup
Inspect:
  info         Show a server's role, term, last vote, members and log
  log          Show, search and compare Raft log entries
";
/// On the first page where it is built in.
const GATE: &str = "\
Test upgrades:
  gate         Test Raft state against op-conductor releases, in containers
";
const OTHERS: &str = "\
Other commands:
  salvage      Extract the readable data from a server's corrupt databases
  compact      Shrink databases by removing their free pages
  snapshot     Show and check the snapshots of a server
  pages        Show the pages of a bbolt database file
  completions  Print a shell completion script
  man          Write the man pages";
const PAGE: &str =
    "{about-with-newline}\n{usage-heading} {usage}\n\n{before-help}Options:\n{options}{after-help}";
/// Flags that `-h` has, where there is room, the most needed first.
const USUAL: &str = "nodes server-ids initial-leader from to conductor follower target output output-dir in-place execution-rpc \
    remove set dry-run force only keep archive after block term payload members upgrade expect preflight allow verbose format";
/// Lines of `-h`: with the prompt they are a screen.
const MOST_LINES: usize = 23;

/// The command with its own list of the verbs.
pub(crate) fn with_commands(command: Command) -> Command {
    command
        .help_template(PAGE)
        .before_help(format!("{COMMANDS}{GATE}{OTHERS}"))
}

/// Prints the help that a line asks for; to stderr if it only `lacks` words. The names of variables are added only now: that takes as
/// long as all the rest of the start.
pub(crate) fn print(command: Command, line: &Line<'_>, lacks: bool) {
    let (mut command, words) = (
        with_usage(variables::documented(command, &[]), ""),
        line.words(),
    );
    if !lacks && !words.iter().any(|word| word == "-h") {
        return command
            .try_get_matches_from(words)
            .err()
            .iter()
            .for_each(output::print_usage);
    }
    command.build();
    let verb = line.verbs[1..].iter().try_fold(&command, |above, verb| {
        above.find_subcommand(verb.get_name())
    });
    let text = brief(verb.unwrap_or(&command), line.verbs.len() == 1);
    // There is no way to report that the terminal is gone.
    if lacks {
        output::error(text.trim_end())
    } else {
        _ = output::print(&text)
    }
}

/// The short help of a verb: its purpose, its usage, the verbs below it or its usual flags, and its first example.
fn brief(verb: &Command, is_first_page: bool) -> String {
    let about = filled(
        "",
        0,
        &verb
            .get_about()
            .map(ToString::to_string)
            .unwrap_or_default(),
    );
    let top = format!("{about}\n{}\n\n", verb.clone().render_usage());
    if is_first_page {
        return format!(
            "{top}{COMMANDS}{}\nRun with --help to list all commands.\n",
            if cfg!(feature = "gate") { GATE } else { "" }
        );
    }
    let after = verb
        .get_after_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let example = after
        .split("\n\n")
        .find(|part| part.starts_with("Examples:"))
        .map(|part| format!("\n{part}\n"));
    let end = example.unwrap_or_default() + "\nRun with --help to list all options.\n";
    let verbs = verb.get_subcommands().filter(|it| it.get_name() != "help");
    let verbs = verbs.map(|it| (it.get_name().to_owned(), it.get_about()));
    let flags = USUAL.split(' ').filter_map(|long| {
        verb.get_arguments()
            .find(|arg| arg.get_long() == Some(long))
    });
    let name = |arg: &Arg| arg.to_string().replace("[=<BOOL>]", "");
    let args = verb
        .get_positionals()
        .chain(flags)
        .filter(|arg| !arg.is_hide_set())
        .map(|arg| (name(arg), arg.get_help()));
    let rows = verbs.chain(args).map(|(name, help)| {
        let help = help.map(ToString::to_string).unwrap_or_default();
        let first = [". ", ": ", "; ", " (", " ["]
            .iter()
            .filter_map(|end| help.find(end))
            .min()
            .map_or(&*help, |end| &help[..end]);
        filled(&format!("  {name:<21}  "), 25, first)
    });
    let fits = |text: &String| text.lines().count() + end.lines().count() <= MOST_LINES;
    rows.fold(top, |text, row| {
        Some(text.clone() + &row).filter(fits).unwrap_or(text)
    }) + &end
}

/// The commands with directories in their usage as they can be typed. `path` has the names of those above.
fn with_usage(command: Command, path: &str) -> Command {
    let path = format!("{path} {}", command.get_name())
        .trim_start()
        .to_owned();
    let usage = command.clone().bin_name(&path).render_usage().to_string();
    let typed = usage
        .replace(" --state-dir <", " <")
        .replace("--backup-dir <", "<");
    let has_dir = command
        .get_arguments()
        .any(|arg| arg.get_long() == Some("state-dir"))
        && !typed.contains("DIR");
    let typed = if has_dir {
        typed.replacen("[OPTIONS]", "[OPTIONS] [DIR]", 1)
    } else {
        typed
    };
    let command = if typed == usage {
        command
    } else {
        command.override_usage(typed.replacen("Usage: ", "", 1))
    };
    command.mut_subcommands(|below| with_usage(below, &path))
}
