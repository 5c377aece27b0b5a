//! Prints what clap returns instead of options: the help, the version, or a usage error.

use std::process::ExitCode;

use clap::error::{ContextKind, ContextValue, ErrorKind};

use super::args::argv::Argv;
use super::args::redact::{escape_arguments, redact_arguments};
use super::args::{help, help_definition};
use super::failure::{EXIT_INCOMPLETE, Failure, Message};
use super::render::output::{self, notice, notice_after_blank_line};
use super::{failure_report, suggestions};

/// Prints a clap error, and returns the exit status. The `warnings` about the environment precede a
/// usage error, because they may explain it.
pub(super) fn report(mut error: clap::Error, argv: &Argv<'_>, warnings: &[String]) -> ExitCode {
    match error.kind() {
        ErrorKind::DisplayHelp => help::print_requested(argv),
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            help::print_for_missing_arguments(argv);
        }
        ErrorKind::DisplayVersion => print_redacted(&error, argv),
        _ => {
            use_documented_form(&mut error, argv);
            improve_suggestions(&mut error, argv);
            report_invalid_usage(&error, argv, warnings);
        }
    }
    if error.use_stderr() {
        ExitCode::from(EXIT_INCOMPLETE)
    } else {
        ExitCode::SUCCESS
    }
}

/// Makes `error` show the usage and the missing arguments as the help does.
fn use_documented_form(error: &mut clap::Error, argv: &Argv<'_>) {
    if error.get(ContextKind::Usage).is_some() {
        let usage = help_definition::invoked_command(argv).render_usage();
        error.insert(ContextKind::Usage, ContextValue::StyledStr(usage));
    }
    if error.kind() == ErrorKind::MissingRequiredArgument
        && let Some(ContextValue::Strings(missing)) = error.get(ContextKind::InvalidArg)
    {
        // clap offers the missing arguments only as text, such as `--state-dir <DIR>`.
        let positionals = missing
            .iter()
            .map(|text| {
                text.replace("--state-dir ", "")
                    .replace("--backup-dir ", "")
            })
            .collect();
        error.insert(ContextKind::InvalidArg, ContextValue::Strings(positionals));
    }
}

/// Replaces clap's suggestions, which rest on the spelling alone, if the intention is known.
fn improve_suggestions(error: &mut clap::Error, argv: &Argv<'_>) {
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand)
        && let Some(name) = suggestions::subcommand_for(typed, argv)
    {
        let names = ContextValue::Strings(vec![name.to_owned()]);
        error.insert(ContextKind::SuggestedSubcommand, names);
    }

    let mut tip = suggestions::backup_command_hint(argv);
    if error.kind() == ErrorKind::UnknownArgument
        && let Some(ContextValue::String(flag)) = error.get(ContextKind::InvalidArg)
    {
        tip = tip
            .or_else(|| suggestions::alias_tip(flag, argv))
            .or_else(|| suggestions::members_tip(flag, argv))
            .or_else(|| suggestions::url_tip(flag, argv))
            .or_else(|| suggestions::retention_tip(flag, argv))
            .or_else(|| suggestions::verify_tip(flag, argv))
            .or_else(|| suggestions::gate_tip(flag, argv));
    }
    if let Some(ContextValue::String(typed)) = error.get(ContextKind::InvalidSubcommand) {
        tip = tip.or_else(|| suggestions::upgrade_tip(typed));
    }
    if error.kind() == ErrorKind::InvalidSubcommand {
        tip = tip.or_else(|| suggestions::nested_subcommands_tip(argv));
    }
    // `--node` is an alias of `--only`, but is easily taken for the singular of `--nodes`.
    if argv.flag("--nodes").is_some() && argv.values_of("--only").len() > 1 {
        tip = Some("to list the servers, use --nodes ID=HOST:PORT,ID=HOST:PORT,...".to_owned());
    }
    if let Some(tip) = tip {
        error.remove(ContextKind::SuggestedArg);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
}

/// Reports a command line that clap rejected, on stderr and in every requested format.
fn report_invalid_usage(error: &clap::Error, argv: &Argv<'_>, warnings: &[String]) {
    for warning in warnings {
        notice(warning);
    }
    failure_report::write_requested_formats(&to_failure(&safe_text(error, argv)), argv);
    print_redacted(error, argv);
    if let Some(origin) = origin_of_invalid_value(error, argv) {
        notice_after_blank_line(format_args!("note: the value comes from {origin}"));
    }
}

fn print_redacted(error: &clap::Error, argv: &Argv<'_>) {
    output::print_clap_error(error, &safe_text(error, argv));
}

/// Renders a clap error, with the arguments that it quotes redacted and escaped.
fn safe_text(error: &clap::Error, argv: &Argv<'_>) -> String {
    let redacted = redact_arguments(&error.render().to_string(), argv);
    escape_arguments(&redacted, argv)
}

/// Converts a usage error to a failure, with clap's first tip as the hint.
///
/// clap offers its message only as a part of the rendered error, in which the message is the first
/// paragraph. Tips, the usage and a pointer to `--help` follow.
fn to_failure(rendered: &str) -> Failure {
    let text = rendered.strip_prefix("error: ").unwrap_or(rendered);
    let mut paragraphs = text.split("\n\n").map(str::trim);
    let message = paragraphs.next().unwrap_or_default();
    let tip = paragraphs.find_map(|paragraph| paragraph.strip_prefix("tip: "));
    Failure::new(Message::from_rendered(message)).optional_hint(tip.map(Message::from_rendered))
}

/// Returns the environment variable or config key that set the value which clap rejected.
fn origin_of_invalid_value<'a>(error: &clap::Error, argv: &'a Argv<'_>) -> Option<&'a str> {
    // clap does not report the id of the flag, but only `--flag <VALUE>` or `--flag[=<BOOL>]`.
    let synopsis = error.get(ContextKind::InvalidArg)?.to_string();
    let flag = argv.flag(synopsis.split([' ', '[', '=']).next()?)?;
    argv.tokens_of(flag).next()?.origin.as_deref()
}
